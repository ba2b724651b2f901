/**
 * A process that takes locks through the SDK, and starts again after a crash. Its two programs share a connection: one
 * lets each lock grant a lease, and the other passes its own. So the judge can tell their keys apart.
 */
import type { Lease } from "../../../client/base/lease.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { Leadership, type Lock } from "../../../client/locking/lock.ts";
import { latin1 } from "../../../protocol/base/bytes.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import type { Holding } from "./judge.ts";
import type { Life } from "./ledger.ts";
import { clientId, type Line, type Scene } from "./scene.ts";

const FOR_EVER_US = 3_600 * SECOND_US;
const LEASE_ID_DIGITS = 16;

export class SdkProcess {
  readonly #scene: Scene;
  readonly #client: string;
  readonly #line: Line;
  readonly #givenIds = new Set<string>();
  #hasCrashed = false;

  constructor(scene: Scene, client: string) {
    this.#scene = scene;
    this.#client = client;
    this.#line = scene.newLine();
  }

  async run(): Promise<void> {
    const connect = () => this.#scene.connect(this.#client, this.#line);
    let kv: Kv<string> | undefined;
    while (!kv) kv = (await this.#scene.attempt(`${this.#client} connects`, connect))?.value;
    const programs = this.#scene.random.pick([["own"], ["given"], ["own", "given"]]);
    await Promise.all(programs.map((kind) => this.#program(kv, kind)));
  }

  async #program(kv: Kv<string>, kind: string): Promise<void> {
    const scene = this.#scene;
    const who = `${this.#client} with ${kind} lease`;
    let lease: Lease | undefined;
    while (!scene.isEnding && !this.#hasCrashed) {
      await scene.pause(scene.random.pick([0.02, 1, 2]));
      if (kind === "given" && (!lease || lease.signal.aborted)) {
        lease = (await scene.attempt(`${who} asks for one`, () => kv.lease(5 + scene.random.below(5))))?.value;
        if (!lease) continue;
        this.#givenIds.add(lease.id);
      }
      await this.#round(kv, who, lease);
      if (scene.random.chance(0.1)) await lease?.release().catch(() => undefined);
    }
    if (!this.#hasCrashed) await lease?.release().catch(() => undefined);
  }

  async #round(kv: Kv<string>, who: string, lease: Lease | undefined): Promise<void> {
    const scene = this.#scene;
    const { random, plan, judge } = scene;
    const name = random.pick(plan.names);
    const lock = await this.#take(kv, { who, name, lease });
    if (!lock) return;
    const holding = this.#holdingOf(lock, { who, name });
    scene.acquired(holding, "the SDK");
    await scene.pause(random.pick([0.03, 0.3, 1]));
    if (lock instanceof Leadership && random.chance(0.5)) {
      scene.onWrite("other");
      await scene.attempt(`${who} proclaims`, () => lock.proclaim(`${who} ${random.below(2)}`));
      await scene.pause(0.2);
    }
    if (plan.losses && scene.hasFreeLine && random.chance(0.03)) this.#crash(kv);
    if (this.#hasCrashed) return;
    judge.releasing(holding);
    // The SDK deletes the key of a lost lock in the background.
    const wasLost = lock.signal.aborted;
    do {
      scene.onWrite("release");
      const released = await scene.attempt(`${who} releases ${holding.key}`, () => lock.release());
      if (!lock.signal.aborted) judge.report("a release leaves its signal", who);
      if (!released) continue;
      if (!wasLost && !lease?.signal.aborted) judge.released(holding);
      return;
    } while (!this.#hasCrashed && random.chance(0.5));
  }

  async #take(
    kv: Kv<string>,
    { who, name, lease }: { readonly who: string; readonly name: string; readonly lease: Lease | undefined },
  ): Promise<Lock | null> {
    const scene = this.#scene;
    const { random } = scene;
    const limit = random.chance(scene.plan.cancelShare) ? random.pick(["signal", "timeout"]) : null;
    const options = {
      ...(lease && { lease }),
      signal: limit === "signal" ? scene.abortAfter(scene.impatienceMs()) : undefined,
      timeoutMs: limit === "timeout" ? scene.impatienceMs() : undefined,
    };
    const method = random.pick(["lock", "lock", "elect", "elect", "tryLock"] as const);
    const [since, client] = [scene.ledger.revision, clientId(this.#client)];
    const owns = ({ key, createRevision, creator }: Life): boolean => {
      const id = leaseIdIn(key);
      const isOwnLease = lease ? id === lease.id : !this.#givenIds.has(id);
      return createRevision > since && creator === client && key.startsWith(`${name}/`) && isOwnLease;
    };
    const take = (): Promise<Lock | null> =>
      method === "elect" ? kv.elect(name, who, options) : kv[method](name, options);
    scene.onWrite("other");
    const waiting = () => scene.judge.waiting({ who, name, line: this.#line, owns }, take());
    return (await scene.attempt(`${who} calls ${method} for ${name}`, waiting))?.value ?? null;
  }

  #holdingOf({ held, fencingNumber }: Lock, { who, name }: Pick<Holding, "who" | "name">): Holding {
    const { of, target, relation, operand } = held;
    if (!(of instanceof Uint8Array) || target !== "createRevision" || relation !== "=" || operand !== fencingNumber)
      throw new Error("the judge cannot evaluate this guard");
    const key = latin1(of);
    return { who, name, key, token: Number(operand), lease: this.#scene.ledger.grantOf(leaseIdIn(key)) };
  }

  #crash(kv: Kv<string>): void {
    if (this.#hasCrashed) return;
    const scene = this.#scene;
    scene.reach("a holder crashes", this.#client);
    this.#hasCrashed = true;
    scene.cut(this.#line, FOR_EVER_US);
    kv.close().catch(() => undefined);
    scene.spawn(new SdkProcess(scene, this.#client).run());
  }
}

function leaseIdIn(key: string): string {
  return key.slice(key.lastIndexOf("/") + 1).slice(0, LEASE_ID_DIGITS);
}
