/**
 * A program that takes locks through the API servers, several times with each lease. It avoids a known limit: after a
 * Lock or Campaign has failed, no library uses that lease for 15 s.
 */
import Long from "long";
import { leaseBytes } from "../../../apps/etcd/numbers.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import { type ApiServer, callOf, untilAborted } from "./api-server.ts";
import { CONTENDERS, type Contender, Library, type Via } from "./etcd-styles.ts";
import type { Holding } from "./judge.ts";
import type { Grant } from "./ledger.ts";
import type { Style } from "./plan.ts";
import type { Scene } from "./scene.ts";

const WITHDRAWAL_US = 15 * SECOND_US;
/** A library may rightly wait for ever behind an ordinary key. */
const LIBRARY_WAIT_MS = 8_000;
const RELEASES_MAX = 3;

/** A lease, while the program renews it. */
interface Session {
  readonly id: Long;
  readonly grant: Grant | undefined;
  isOver: boolean;
}

export interface EtcdProgramParts {
  readonly who: string;
  readonly styles: readonly Style[];
  readonly servers: readonly ApiServer[];
  /** Gives an id that no program has used, or 0 to let the replicas choose. */
  readonly newId: () => Long;
}

export class EtcdProgram {
  readonly #scene: Scene;
  readonly #parts: EtcdProgramParts;
  #wantedId: Long;
  #librariesFromUs = 0;

  constructor(scene: Scene, parts: EtcdProgramParts) {
    this.#scene = scene;
    this.#parts = parts;
    this.#wantedId = parts.newId();
  }

  async run(): Promise<void> {
    const scene = this.#scene;
    while (!scene.isEnding) {
      await scene.pause(0.5);
      const session = await this.#openSession();
      if (!session) continue;
      while (!session.isOver && !scene.isEnding && !scene.random.chance(0.1)) {
        await this.#round(session);
        await scene.pause(scene.random.pick([0.02, 1]));
      }
      if (session.isOver) continue;
      session.isOver = true;
      await this.#revoke(session);
    }
  }

  async #revoke({ id, grant }: Session): Promise<void> {
    const revoke = ({ server, signal }: Via) => server.leases.leaseRevoke({ ID: id }, callOf(signal));
    this.#scene.judge.revoking(grant);
    if (!(await this.#call("revokes its lease", revoke, this.#releaseSignal())))
      await this.#call("revokes its lease again", revoke);
  }

  /** The client sends a request again after a while, so a leader can only keep one that is given up before. */
  #releaseSignal(): AbortSignal | undefined {
    const scene = this.#scene;
    return scene.onWrite("release") ? scene.abortAfter(10 + scene.random.below(100)) : this.#deadline();
  }

  async #openSession(): Promise<Session | null> {
    const request = { ID: this.#wantedId, TTL: Long.fromNumber(5 + this.#scene.random.below(5)) };
    const granted = await this.#call(`asks for lease ${request.ID}`, ({ server }) => server.leases.leaseGrant(request));
    if (!granted) return null;
    const { ID: id, TTL } = granted.value;
    const session = { id, grant: this.#scene.ledger.grantOf(hex(leaseBytes(id))), isOver: false };
    this.#scene.spawn(this.#renew(session, TTL));
    return session;
  }

  async #renew(session: Session, seconds: number): Promise<void> {
    const { world, random } = this.#scene;
    const send = async ({ TTL }: { readonly TTL: number }): Promise<void> => {
      session.isOver ||= TTL === 0;
    };
    async function* request() {
      yield { ID: session.id };
    }
    for (;;) {
      await world.scheduler.sleep((seconds * SECOND_US) / 3);
      if (session.isOver) return;
      const { leases } = random.pick(this.#parts.servers);
      leases.leaseKeepAlive(request(), { ...callOf(), send }).catch(() => undefined);
    }
  }

  async #round(session: Session): Promise<void> {
    const scene = this.#scene;
    const { random, plan, judge, ledger } = scene;
    const [style, name] = [random.pick(this.#parts.styles), random.pick(plan.names)];
    const contender = new CONTENDERS[style](name, session.id, ledger);
    if (contender instanceof Library && scene.world.nowUs < this.#librariesFromUs) return;
    const who = `${this.#parts.who} by ${style}`;
    if (!(await this.#take(contender, { who, name }))) {
      if (!(contender instanceof Library)) this.#librariesFromUs = scene.world.nowUs + WITHDRAWAL_US;
      else if (contender.token > 0 || style === "Node's election") await this.#release(session, contender, style);
      return;
    }
    const { key } = contender;
    const holding: Holding = { who, name, key, token: this.#tokenOf(contender, session), lease: session.grant };
    scene.acquired(holding, style);
    await scene.pause(random.pick([0.03, 0.3, 1]));
    if (contender.proclaim && random.chance(0.3)) {
      await this.#call(`proclaims ${key}`, async (via) => contender.proclaim?.(via, this.#value()), this.#deadline());
      await scene.pause(0.2);
    }
    if (plan.losses && random.chance(0.06)) {
      scene.reach("a holder crashes", who);
      session.isOver = true;
      // The lease is not renewed, and so the judge excuses this holding before another can begin.
      while (session.grant?.ended === false) await scene.pause(1);
      return;
    }
    judge.releasing(holding);
    const isReleased = await this.#release(session, contender, style);
    // Revoking a lease cannot delete a key that has lost it.
    if (isReleased && style !== "Node's election") judge.released(holding);
  }

  async #take(contender: Contender, { who, name }: { readonly who: string; readonly name: string }): Promise<boolean> {
    const scene = this.#scene;
    const isLibrary = contender instanceof Library;
    const take = (via: Via): Promise<void> => {
      const taking = contender.take(via, this.#value());
      // A library's wait is not the product's, and it notices the signal itself.
      if (isLibrary) return taking;
      const owns = ({ key }: { readonly key: string }): boolean => key === contender.key;
      return scene.judge.waiting({ who, name, line: via.server.line, owns }, untilAborted(via.signal, taking));
    };
    const signal = this.#deadline() ?? (isLibrary ? scene.abortAfter(LIBRARY_WAIT_MS) : undefined);
    return (await this.#call(`takes ${contender.key} (${who})`, take, signal)) !== null;
  }

  /** For the Lock service, the program would read its key. */
  #tokenOf({ token, key }: Contender, { grant }: Session): number {
    if (token > 0) return token;
    const lives = this.#scene.ledger.lives.filter((life) => life.key === key);
    // After the lease has ended, a rule may already have created the key again.
    const own = grant?.ended ? lives.findLast(({ leases }) => leases.has(grant.id)) : undefined;
    return (own ?? lives.at(-1))?.createRevision ?? -1;
  }

  async #release(session: Session, contender: Contender, style: Style): Promise<boolean> {
    const scene = this.#scene;
    if (style === "Node's election") {
      session.isOver = true;
      scene.judge.revoking(session.grant);
    }
    for (let count = 1; ; count++) {
      const signal = this.#releaseSignal();
      if (await this.#call(`releases ${contender.key}`, (via) => contender.release(via), signal)) return true;
      scene.reach("a release fails");
      if (count === RELEASES_MAX || scene.random.chance(0.4)) return false;
    }
  }

  #call<T>(what: string, call: (via: Via) => Promise<T>, signal?: AbortSignal): Promise<{ readonly value: T } | null> {
    const scene = this.#scene;
    const server = scene.random.pick(this.#parts.servers);
    scene.onWrite("other");
    const text = `${this.#parts.who} at server ${server.line.number} ${what}`;
    return scene.attempt(text, () => untilAborted(signal, call({ server, signal })));
  }

  #deadline(): AbortSignal | undefined {
    const scene = this.#scene;
    return scene.random.chance(scene.plan.cancelShare) ? scene.abortAfter(scene.impatienceMs()) : undefined;
  }

  #value(): string {
    return `${this.#parts.who} ${this.#scene.random.below(2)}`;
  }
}
