/**
 * Honest clients beside odd ones, which prove their requests to some replicas only (protocol section 4, "Vouching"):
 * real cores in virtual time, where each message, write and check takes 2 ms. Tells how long honest requests wait, and
 * what it costs in leaders.
 */
import { type Digest, utf8 } from "../../protocol/base/bytes.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import {
  decodeRequest,
  encodeEnvelope,
  encodeRequest,
  hashName,
  type Request,
} from "../../protocol/ordering/request.ts";
import { leaderOf } from "../../protocol/ordering/view.ts";
import { lotOf } from "../../server/consensus/queue/admission.ts";
import { costOf } from "../../server/consensus/queue/client-queue.ts";
import { CLUSTER, CoreCluster, ENVELOPE, type SimulatedReplica } from "./core-cluster.ts";
import { fastCrypto } from "./fast-crypto.ts";

const STEP_US = 2_000;
/** A client brings its request again so long after it was turned away, or not answered. */
const RESEND_US = 200_000;
const HONEST_CLIENTS = 5;
/** The simulated cluster gives every such sequence a large result, for which its client has to wait. */
const LARGE_RESULT_EVERY = 16;
/** Where leaders take turns requests are signed. */
const SIGNED = encodeEnvelope({
  view: 0,
  replier: 0,
  keys: null,
  authenticator: { type: "signature", signature: new Uint8Array(64), mac: "0123456789abcdef" },
});

export interface OddOptions {
  readonly n?: number;
  readonly seed?: number;
  readonly seconds: number;
  /** Odd requests begin after a second and end so long before the end. */
  readonly quietAtLast?: number;
  /** So often, in milliseconds, each replica gets an odd request of a new client. */
  readonly everyMs: number;
  readonly honestEveryMs?: number;
  /** How many requests each of them gets at a time. */
  readonly burst?: number;
  /** Which replicas get them; default: all. */
  readonly targets?: readonly number[];
  /** Which replicas can check an odd request that is brought to this one; it reaches all of them. */
  readonly checkable?: (at: number, odd: number) => readonly number[];
  /**
   * The same sequence of one client at every replica, each with another payload, or with one for the leader and one for
   * the rest.
   */
  readonly payloads?: "different" | "leader-differs";
  /** The first odd requests are such that replicas become cautious, whatever comes after them. */
  readonly cautiousFirst?: boolean;
  readonly liars?: readonly number[];
  readonly liar?: (lie: Lie) => readonly Message[];
  /** Crashed from the start. */
  readonly dead?: readonly number[];
  /** Replicas of the first release: they hear and say neither ASK nor HAVE. */
  readonly firstRelease?: readonly number[];
  readonly rotation?: number;
}

export interface Lie {
  readonly from: number;
  readonly to: number;
  readonly message: Message;
  readonly leader: number;
  /** Odd requests that are under way. */
  readonly odd: ReadonlySet<Digest>;
}

export interface OddResult {
  readonly sent: number;
  readonly unanswered: number;
  /** Of honest requests, in milliseconds, sorted. */
  readonly latenciesMs: readonly number[];
  readonly slowestMs: number;
  readonly medianMs: number;
  /** The highest regency that a correct replica installed. */
  readonly regency: number;
  readonly suspicions: readonly string[];
  /** Odd requests that were executed though fewer than W replicas could check them. */
  readonly unproven: number;
  /** How often an honest request was turned away, and how often of that after the first 3 s. */
  readonly busy: number;
  readonly busyLater: number;
  readonly messages: ReadonlyMap<string, number>;
}

export class OddClients {
  readonly cluster: CoreCluster;
  readonly #options: OddOptions;
  readonly #checkable = new Map<Digest, ReadonlySet<number>>();
  readonly #odd = new Set<Digest>();
  /** Keys of odd requests that fewer than W replicas can check. */
  readonly #unprovable = new Set<string>();
  readonly #open = new Map<Request, { readonly sinceUs: number; offeredUs: number }>();
  readonly #latencies: number[] = [];
  readonly #messages = new Map<string, number>();
  readonly #startUs: number;
  #busy = 0;
  #busyLater = 0;
  #sent = 0;
  #sequence = 0;
  #oddSent = 0;

  constructor(options: OddOptions) {
    const { n = 4, seed = 1, rotation = 0, dead = [], liars = [], liar, firstRelease = [] } = options;
    this.#options = options;
    this.cluster = new CoreCluster({
      n,
      seed,
      rotation,
      requestTimeoutMs: 1_000,
      authentic: (id, request) => this.#checkable.get(request.client)?.has(id) ?? true,
      liar: (from, to, message) => {
        const news = message.type === "ASK" || message.type === "HAVE";
        if (news && (firstRelease.includes(from) || firstRelease.includes(to))) return [];
        this.#messages.set(message.type, (this.#messages.get(message.type) ?? 0) + 1);
        if (!liar || !liars.includes(from)) return [message];
        return liar({ from, to, message, leader: this.#leader, odd: this.#odd });
      },
    });
    for (const id of dead) this.cluster.crash(id);
    // Replicas know the time before the first request comes.
    this.cluster.tick(STEP_US);
    this.#startUs = this.cluster.nowUs;
  }

  get correct(): SimulatedReplica[] {
    const { liars = [], dead = [] } = this.#options;
    return this.cluster.replicas.filter(({ id }) => !liars.includes(id) && !dead.includes(id));
  }

  get #leader(): number {
    const { view } = this.cluster;
    const regencies = this.correct.map(({ core }) => core.state.regency).sort((a, b) => b - a);
    const instance = Math.max(...this.correct.map(({ core }) => core.lastDecided)) + 1;
    return leaderOf(view, regencies[view.weakQuorum - 1] ?? 0, instance);
  }

  /** Nobody wants anything for so long. */
  pause(seconds: number): void {
    this.cluster.tick(seconds * 1_000_000);
    for (let step = 0; step < 500; step++) this.#step();
  }

  /** May be called again: the results add up. */
  run(): OddResult {
    const { seconds, everyMs, honestEveryMs = 40, quietAtLast = 2 } = this.#options;
    const { cluster } = this;
    const startUs = cluster.nowUs;
    let honestUs = startUs;
    let oddUs = startUs + 1_000_000;
    const endUs = startUs + seconds * 1_000_000;
    while (cluster.nowUs < endUs) {
      for (; cluster.nowUs >= honestUs; honestUs += honestEveryMs * 1_000) this.#callHonest();
      for (; cluster.nowUs >= oddUs && cluster.nowUs < endUs - quietAtLast * 1_000_000; oddUs += everyMs * 1_000) {
        this.#callOdd();
      }
      this.#offerAgain();
      this.#step();
      this.#answer();
    }
    return this.#result();
  }

  #callHonest(): void {
    const client = `honest ${this.#sent++ % HONEST_CLIENTS}`;
    if (++this.#sequence % LARGE_RESULT_EVERY === 0) this.#sequence++;
    const request = requestOf(client, this.#sequence);
    this.#open.set(request, { sinceUs: this.cluster.nowUs, offeredUs: this.cluster.nowUs });
    this.#offerToAll(request);
  }

  #offerAgain(): void {
    const { nowUs } = this.cluster;
    for (const [request, call] of this.#open) {
      if (nowUs - call.offeredUs < RESEND_US) continue;
      call.offeredUs = nowUs;
      this.#offerToAll(request);
    }
  }

  #offerToAll(request: Request): void {
    for (const replica of this.cluster.replicas) {
      if (this.#offer(replica, request)) continue;
      this.#busy++;
      if (this.cluster.nowUs - this.#startUs > 3_000_000) this.#busyLater++;
    }
  }

  /** As the intake does. False: BUSY. */
  #offer(replica: SimulatedReplica, request: Request): boolean {
    const { queue } = replica.core;
    if (!replica.up || replica.executedKeys.has(request.key) || queue.askedAgain(request)) return true;
    const lot = lotOf(hashName(request.bytes), Math.floor(this.cluster.nowUs / 1_000_000));
    const wanted = { client: request.client, bytes: request.bytes.length, cost: costOf(request), lot };
    if (!queue.room(wanted, "client")) return false;
    const envelope = this.#options.rotation ? SIGNED : ENVELOPE;
    this.cluster.input(replica, { type: "request", request, envelope, replier: 0 });
    return true;
  }

  #callOdd(): void {
    const { targets, burst = 1, payloads, cautiousFirst = false } = this.#options;
    if (payloads && !(cautiousFirst && this.#oddSent === 0)) {
      this.#callWithPayloads(payloads);
      return;
    }
    for (const { id } of this.correct) {
      if (targets && !targets.includes(id)) continue;
      for (let count = 0; count < burst; count++) {
        const odd = ++this.#oddSent;
        const request = requestOf(`odd ${odd}`, 1);
        const checkable = this.#options.checkable?.(id, odd) ?? [id];
        this.#odd.add(request.digest);
        if (checkable.length < this.cluster.view.weakQuorum) this.#unprovable.add(request.key);
        this.#checkable.set(request.client, new Set(checkable));
        for (const at of checkable) this.#offer(this.cluster.replicas[at] as SimulatedReplica, request);
      }
    }
  }

  /** Everybody can check each of them. */
  #callWithPayloads(payloads: "different" | "leader-differs"): void {
    const client = `odd ${++this.#oddSent}`;
    for (const replica of this.cluster.replicas) {
      const payload = payloads === "different" ? `${replica.id}` : replica.id === this.#leader ? "leader" : "others";
      this.#offer(replica, requestOf(client, 1, payload));
    }
  }

  /** Everything under way takes one step. */
  #step(): void {
    const { cluster } = this;
    const ready = [...cluster.links].map(([name, queue]) => [name, queue.length] as const);
    const under = cluster.replicas.map(({ journaling, verifying }) => [journaling.length, verifying.length] as const);
    cluster.tick(STEP_US);
    for (const [name, count] of ready) for (let left = count; left > 0; left--) cluster.deliverOne(name);
    cluster.replicas.forEach((replica, at) => {
      const [journaling, verifying] = under[at] ?? [0, 0];
      for (let left = journaling; left > 0; left--) cluster.journalOne(replica);
      for (let left = verifying; left > 0; left--) cluster.verifyOne(replica);
      for (let left = replica.toExecute.length; left > 0; left--) cluster.executeOne(replica);
    });
  }

  /** A client needs Q equal answers, and liars may give theirs. */
  #answer(): void {
    const { nowUs, view } = this.cluster;
    const needed = view.quorum - (this.#options.liars?.length ?? 0);
    for (const [request, { sinceUs }] of this.#open) {
      if (this.correct.filter(({ executedKeys }) => executedKeys.has(request.key)).length < needed) continue;
      this.#open.delete(request);
      this.#latencies.push((nowUs - sinceUs) / 1_000);
    }
  }

  #result(): OddResult {
    const latenciesMs = this.#latencies.sort((a, b) => a - b);
    const { nowUs } = this.cluster;
    return {
      sent: this.#sent,
      unanswered: [...this.#open.values()].filter(({ sinceUs }) => nowUs - sinceUs > RESEND_US).length,
      latenciesMs,
      slowestMs: latenciesMs.at(-1) ?? 0,
      medianMs: latenciesMs[latenciesMs.length >> 1] ?? 0,
      regency: Math.max(...this.correct.map(({ core }) => core.state.regency)),
      suspicions: [...new Set(this.cluster.suspicions.map(({ reason }) => reason))].sort(),
      unproven: [...this.#unprovable].filter((key) => this.correct.some(({ executedKeys }) => executedKeys.has(key)))
        .length,
      busy: this.#busy,
      busyLater: this.#busyLater,
      messages: this.#messages,
    };
  }
}

function requestOf(client: string, sequence: number, payload = "command"): Request {
  return decodeRequest(
    fastCrypto,
    encodeRequest({
      cluster: CLUSTER,
      client: fastCrypto.sha256(utf8(client)),
      session: 1,
      sequence,
      ackedBelow: 1,
      kind: "ordered",
      deadlineMs: 0,
      commands: [utf8(payload)],
    }),
  );
}
