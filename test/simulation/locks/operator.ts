/** Somebody who does not take locks, but writes under their names, and keeps asking both APIs who leads. */
import Long from "long";
import { EtcdError } from "../../../apps/etcd/errors.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { type ApiServer, put } from "./api-server.ts";
import { isChosen, leasesInNameOf } from "./judge.ts";
import type { Life } from "./ledger.ts";
import type { Scene } from "./scene.ts";

const ORDINARY = ["42", "cafe", "1000", "config", "7/state"];

export class Operator {
  readonly #scene: Scene;
  readonly #kv: Kv<string>;
  readonly #servers: readonly ApiServer[];

  constructor(scene: Scene, kv: Kv<string>, servers: readonly ApiServer[]) {
    this.#scene = scene;
    this.#kv = kv;
    this.#servers = servers;
  }

  start(): void {
    const { plan } = this.#scene;
    this.#every(2, () => this.#compareLeaders());
    if (plan.ordinaryKeys) this.#every(5, () => this.#writeOrdinaryKey());
    if (plan.rewrites) this.#every(2, () => this.#withSomeKey((life) => this.#rewrite(life)));
    if (plan.losses) this.#every(8, () => this.#withSomeKey((life) => this.#takeAway(life)));
  }

  #every(meanS: number, action: () => Promise<unknown>): void {
    const scene = this.#scene;
    const repeat = async (): Promise<void> => {
      for (await scene.pause(meanS); !scene.isEnding; await scene.pause(meanS)) await action();
    };
    scene.spawn(repeat());
  }

  async #withSomeKey(action: (life: Life) => Promise<unknown>): Promise<void> {
    const { ledger, random, plan } = this.#scene;
    const lives = ledger.under(`${random.pick(plan.names)}/`);
    if (lives.length > 0) await action(random.pick(random.chance(0.4) ? lives.slice(0, 1) : lives));
  }

  async #writeOrdinaryKey(): Promise<void> {
    const scene = this.#scene;
    const { random, plan, ledger } = scene;
    const running = ledger.grants.filter((grant) => !grant.ended && isChosen(grant));
    // A program may happen to have chosen this name as its lease id.
    const ids = running.map(({ id }) => BigInt.asIntN(64, BigInt(`0x${id}`)).toString(random.pick([10, 16])));
    const key = `${random.pick(plan.names)}/${random.pick(ids.length > 0 && random.chance(0.4) ? ids : ORDINARY)}`;
    if (!(await scene.attempt(`the operator puts ${key}`, () => this.#kv.put(key, "ordinary")))) return;
    scene.reach("an ordinary key");
    const remove = () => scene.attempt(`the operator deletes ${key}`, () => this.#kv.delete(key));
    if (scene.random.chance(0.7)) scene.spawn(scene.pause(4).then(remove));
  }

  async #rewrite(life: Life): Promise<void> {
    const scene = this.#scene;
    const { random, ledger } = scene;
    const { key } = life;
    const server = random.pick(this.#servers);
    const attach = (id: string | undefined): Promise<unknown> => {
      // Only the API servers may use a chosen id.
      if (random.chance(0.5)) return this.#kv.put(key, "rewritten", id === undefined ? {} : { lease: id });
      return server.kv.put(put(key, "rewritten", id ? Long.fromString(id, true, 16).toSigned() : Long.ZERO));
    };
    const running = ledger.grants.filter(({ ended }) => !ended);
    const named = () => attach(leasesInNameOf(key, ledger)[0]?.id);
    const ways: Record<string, () => Promise<unknown>> = {
      "without a lease": () => attach(undefined),
      "with a TTL": () => this.#kv.put(key, "rewritten", { ttl: 5 }),
      "with another lease": () => attach(running.length > 0 ? random.pick(running).id : undefined),
      "with the lease in its name": named,
    };
    const write = async (way: string): Promise<void> => {
      const done = await scene.attempt(`the operator rewrites ${key} ${way}`, async () => ways[way]?.());
      scene.reach(done ? `a key is rewritten ${way}` : "a rewrite fails");
    };
    await write(random.pick(["without a lease", ...Object.keys(ways)]));
    if (random.chance(0.3)) await scene.pause(1).then(() => write("with the lease in its name"));
  }

  async #takeAway({ key, lease }: Life): Promise<void> {
    const scene = this.#scene;
    if (lease && scene.random.chance(0.6))
      await scene.attempt(`the operator revokes ${lease.id}`, () => this.#kv.revokeLease(lease.id));
    else await scene.attempt(`the operator deletes ${key}`, () => this.#kv.delete(key));
  }

  async #compareLeaders(): Promise<void> {
    const scene = this.#scene;
    const name = scene.random.pick(scene.plan.names);
    const { elections } = scene.random.pick(this.#servers);
    const noLeader = (error: unknown): null => {
      if (error instanceof EtcdError && error.details === "election: no leader") return null;
      throw error;
    };
    const ask = {
      revision: async () => Number((await this.#kv.historyState()).revision),
      sdk: async () => (await this.#kv.leader(name))?.key ?? null,
      etcd: () => elections.leader({ name: bytesOf(name) }).then(({ kv }) => latin1(kv.key), noLeader),
    };
    await scene.attempt(`the operator asks who leads ${name}`, () => scene.judge.compareLeaders(name, ask));
  }
}
