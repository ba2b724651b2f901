/**
 * A stream of changes from the replicas (docs/internals/store.md, "Watches"). It asks every connected replica for the
 * changes after the last delivered one, and each answers many times: the sender in full, the others with digests
 * (proof.ts).
 *
 * If the sender fails, a new *round* begins with the next replica as the sender. The same happens after a reconnect, a
 * restart or a membership change, so replicas need not remember the stream. Silent replicas are asked again with
 * exponential backoff. Invariants:
 * 1. Only answers to the newest request to a replica count.
 * 2. Every proven change is delivered once and in order.
 * 3. A stream that is behind moves to a faster sender, if there is one (protocol section 3, "Slow sources").
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import { LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Reply } from "../../protocol/gateway/client-frames.ts";
import type { StoreCommand, StoreCommandOf, StoreResult, StoreResultOf } from "../../protocol/store/store-commands.ts";
import type { Clock, Scheduled } from "../base/ports.ts";
import { SourceRates } from "../base/source-rates.ts";
import type { Replicas } from "../connections/replicas.ts";
import { SLOW_LINK_STEP_MS } from "../connections/slow-link-budget.ts";
import type { LoneRequest } from "../requests/sender.ts";
import { resultsIn, storeResultOf } from "../requests/wrong-answers.ts";
import { Backlog } from "./backlog.ts";
import { endOfWatch } from "./ending.ts";
import { Proof, type Proven } from "./proof.ts";

/**
 * How long the sender may take to send changes that a correct replica has reported. Doubles with each failure, in case
 * the network is slow.
 */
const LATE_MS = 200;
const LATE_MS_MAX = 120_000;
/** While the stream is behind, a report may take this many times as long as before: former senders share the link. */
const LATE_MEASUREMENTS = 3;
/** Each timely answer reduces the failure count by this much, unless the stream is behind. */
const LATE_PER_ANSWER = 1 / 8;
/** The pause after every replica has failed as the sender. */
const PAUSE_MS = 100;
const PAUSE_MS_MAX = 1_000;
/** The first pause before a silent replica is asked again. */
const UNANSWERED_MS = 500;
/** The longest pause after NOT_READY. */
const NOT_READY_MS_MAX = 2_000;
/** Replicas report at least every 10 s, so one that is silent this long has lost the request. */
const SILENCE_MS_MAX = 25_000;

export type Wanted = Omit<StoreCommandOf<"watch">, "type" | "after"> & { readonly stamps?: boolean };

/** Sends requests to single replicas. */
export interface Post {
  build(command: StoreCommand): LoneRequest;
  send(request: LoneRequest, to: { position: number; sender: number; stream: Stream | null }): void;
  /** Ignores all further answers to this request. */
  forget(position: number, digest: Digest): void;
  /** Signs all further requests, because a replica demands it. */
  sign(): void;
}

export interface StreamOptions {
  readonly clock: Clock;
  readonly crypto: Crypto;
  readonly replicas: Replicas;
  readonly post: Post;
  readonly wanted: Wanted;
  /** The stream begins with the first change after this revision. */
  readonly after: number;
  readonly shared: boolean;
  /** This callback may close the stream. */
  onProven(proven: Proven): void;
  /** Called last, when the replicas have ended the stream. */
  onEnded(error: QuorateError): void;
}

interface Asked {
  request: LoneRequest | null;
  /** The number of requests since the member's last answer. */
  attempts: number;
  againAt: number;
  /** The result with which the member ended the stream, or null. */
  end: StoreResult | null;
}

function isServing({ request, attempts }: Asked): boolean {
  return request !== null && attempts === 0;
}

export class Stream {
  readonly #options: StreamOptions;
  #after: number;
  /** Null between rounds. */
  #proof: Proof | null = null;
  #asked: Asked[] = [];
  /** Ids of the members that have reported in this view. */
  readonly #answered = new Set<number>();
  /** Ids of the members that have reported or declined in this view. */
  readonly #heard = new Set<number>();
  readonly #backlog = new Backlog();
  /** By position in the current view. */
  #rates = new SourceRates<number>();
  #sender = -1;
  #over = false;
  #deliveredAt = 0;
  /** The number of rounds since the last delivered change. */
  #rounds = 0;
  #roundAt = Number.POSITIVE_INFINITY;
  /** The senders' failure count, reduced by timely answers. */
  #late = 0;
  /** The sender must send the changes up to this revision before `#lateAt`. 0 if none are missing. */
  #due = 0;
  #lateAt = Number.POSITIVE_INFINITY;
  #timer: { readonly at: number; readonly scheduled: Scheduled } | null = null;

  constructor(options: StreamOptions) {
    this.#options = options;
    this.#after = options.after;
  }

  get after(): number {
    return this.#after;
  }

  /**
   * A revision that the cluster is known to have reached. 0 until a quorum has answered, since the start may be a
   * future revision.
   */
  get reached(): number {
    return this.#answered.size >= this.#options.replicas.view.quorum ? this.#after : 0;
  }

  /**
   * Null if a quorum is reporting, or the stream may still wait for a future revision. The cluster is known to have
   * reached `revision`.
   */
  whyUnserved(revision: number): string | null {
    const { quorum, weakQuorum } = this.#options.replicas.view;
    if (this.#after > revision && this.#heard.size < weakQuorum) return null;
    const have = this.#asked.filter(isServing).length;
    if (have >= quorum) return null;
    return `${have} of the ${quorum} required replicas serve the watch; the others may have too many watches`;
  }

  get lagMs(): number {
    return this.#backlog.lagMs;
  }

  /** Must run every `stepMs`. */
  measureLag(stepMs: number): void {
    const { pending = 0, missing = 0 } = this.#proof ?? {};
    this.#backlog.tick({ stepMs, pending, missing, now: this.#now });
  }

  /** Starts the stream, or restarts it after a membership change. */
  begin(): void {
    const { view } = this.#options.replicas;
    this.#answered.clear();
    this.#heard.clear();
    this.#rates = new SourceRates();
    const before = new Set(this.#asked.map(({ request }) => request));
    this.#asked = view.members.map(() => ({ request: null, attempts: 0, againAt: 0, end: null }));
    // Cancel at all members, because positions may differ from those of the previous view.
    for (const request of before) if (request) this.#unwatch([...view.members.keys()], request);
    this.#begin();
  }

  close(): void {
    this.#over = true;
    this.#stop();
  }

  /** A newly connected replica does not know this stream yet. */
  connected(position: number): void {
    const asked = this.#asked[position];
    if (asked === undefined) return;
    this.#drop(position);
    asked.attempts = 0;
    const { connections } = this.#options.replicas;
    if (this.#proof === null) return;
    if (position === this.#sender || !connections[this.#sender]?.ready) this.#begin();
    else this.#ask(position);
    this.#schedule();
  }

  disconnected(position: number): void {
    if (this.#asked[position]?.request) this.#giveUp(position);
  }

  receive(position: number, reply: Reply): void {
    const asked = this.#asked[position];
    const proof = this.#proof;
    if (proof === null || asked?.request?.digest !== reply.requestDigest) return;
    this.#heard.add(reply.replica);
    if (reply.status !== "OK") {
      this.#declined(position, reply);
      return;
    }
    const result = this.#resultOf(position, reply);
    if (result !== null && !this.#isReport(result)) {
      this.#ended(position, result);
      return;
    }
    this.#answered.add(reply.replica);
    const digest = reply.resultDigest;
    if (position === this.#sender && result !== null) proof.supply(position, { ...result, digest });
    else proof.report(position, { upTo: reply.position, digest });
    // A member that contradicts the sender is asked again soon, because either of them may be wrong.
    if (!proof.contradicts(position)) {
      asked.attempts = 0;
      asked.end = null;
      asked.againAt = this.#now + Math.max(SILENCE_MS_MAX, position === this.#sender ? this.#lateMs : 0);
    }
    this.#deliver(proof);
  }

  #isReport(result: StoreResult): result is StoreResultOf<"changes" | "stampedChanges"> {
    return result.type === (this.#options.wanted.stamps ? "stampedChanges" : "changes");
  }

  #requestAfter(after: number): LoneRequest {
    const { stamps, ...wanted } = this.#options.wanted;
    const command = { type: "watch", after, ...wanted } as const;
    return this.#options.post.build(stamps ? { type: "stamped", command } : command);
  }

  get #now(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Null unless the reply has bytes that match its digest. Only the sender may send a large result. */
  #resultOf(position: number, { body, result, resultDigest }: Reply): StoreResult | null {
    if (body !== "full" || (position !== this.#sender && result.length > LARGE_RESULT_BYTES)) return null;
    if (this.#options.crypto.sha256(result) !== resultDigest) return null;
    const [first, ...more] = resultsIn(result);
    return first === undefined || more.length > 0 ? null : storeResultOf(first);
  }

  #deliver(proof: Proof): void {
    const proven = proof.take();
    if (proven !== null) {
      this.#after = proven.upTo;
      this.#rounds = 0;
      this.#deliveredAt = this.#now;
      this.#options.onProven(proven);
      if (this.#over) return;
      const sender = this.#chooseSender(proven);
      if (sender !== this.#sender) {
        this.#begin(sender);
        return;
      }
    }
    const { room, behind } = proof.makeRoom();
    if (!room || proof.contradicts(this.#sender) || proof.missing === Number.POSITIVE_INFINITY) {
      this.#replaceSender();
      return;
    }
    for (const position of behind) this.#ask(position);
    this.#judgeSender(proof);
    this.#schedule();
  }

  #chooseSender(delivered: Proven): number {
    const now = this.#deliveredAt;
    const rate = this.#backlog.deliver(delivered, now);
    if (rate === null) return this.#sender;
    // Trying a member that does not even report would stop the stream for a whole timeout.
    const serving = this.#asked.flatMap((asked, position) => (isServing(asked) ? [position] : []));
    return this.#rates.choose(serving, { current: this.#sender, rate, now });
  }

  #judgeSender({ sent, missing }: Proof): void {
    if (this.#due > 0 && (sent >= this.#due || missing === 0)) {
      this.#due = 0;
      // On a saturated link, a shorter timeout would only fail the next sender, again and again.
      if (this.lagMs === 0) this.#late = Math.max(0, this.#late - LATE_PER_ANSWER);
    }
    if (this.#due > 0 || missing === 0) return;
    this.#due = missing;
    this.#lateAt = this.#now + this.#lateMs;
  }

  get #lateMs(): number {
    return Math.min(
      LATE_MS_MAX,
      Math.max(LATE_MS * 2 ** Math.floor(this.#late), LATE_MEASUREMENTS * this.#backlog.measuredMs),
    );
  }

  /** REFUSED ends the stream at this replica, as does BUSY for a shared stream. Other statuses cause a retry. */
  #declined(position: number, reply: Reply): void {
    if (reply.status === "MUST_SIGN") this.#options.post.sign();
    if (reply.status === "REFUSED") {
      const code = new TextDecoder().decode(reply.result.subarray(0, 64));
      this.#ended(position, { type: "refused", code, message: "the replicas refused the watch" });
      return;
    }
    if (reply.status === "BUSY" && this.#options.shared) {
      this.#ended(position, {
        type: "refused",
        code: "BUSY",
        message: "the replicas cannot accept more watches",
      });
      return;
    }
    if (reply.status === "NOT_READY") {
      const asked = this.#asked[position] as Asked;
      asked.againAt = Math.min(asked.againAt, this.#now + NOT_READY_MS_MAX);
    }
    this.#giveUp(position);
  }

  #ended(position: number, result: StoreResult): void {
    const { view } = this.#options.replicas;
    const asked = this.#asked[position] as Asked;
    asked.end = result;
    const error = endOfWatch(
      view,
      this.#asked.map(({ end }) => end),
      { shared: this.#options.shared, stamps: this.#options.wanted.stamps === true },
    );
    if (error === null) this.#giveUp(position);
    else {
      this.close();
      this.#options.onEnded(error);
    }
  }

  /**
   * Whether one replica has ended the stream and too few others make progress, for example after a compaction.
   * Restarting the round makes all correct replicas answer alike.
   */
  #lacksQuorum(proof: Proof): boolean {
    const { view, connections } = this.#options.replicas;
    if (!this.#asked.some(({ end }) => end !== null)) return false;
    const answering = this.#asked.filter(({ end, attempts }, position) => {
      return end === null && attempts === 0 && connections[position]?.ready;
    });
    const isStuck = proof.isAhead && this.#now >= this.#deliveredAt + UNANSWERED_MS;
    return answering.length < view.quorum || isStuck;
  }

  #giveUp(position: number): void {
    this.#drop(position);
    this.#proof?.lost(position);
    if (position === this.#sender) this.#replaceSender();
    else this.#schedule();
  }

  /** Ignores this replica's answers until it is asked again. */
  #drop(position: number): void {
    const asked = this.#asked[position] as Asked;
    if (asked.request) this.#options.post.forget(position, asked.request.digest);
    asked.request = null;
  }

  #replaceSender(): void {
    this.#options.replicas.suspect(this.#sender);
    const extra = ++this.#rounds - this.#asked.length;
    if (extra < 0) {
      this.#begin();
      return;
    }
    this.#stop();
    this.#roundAt = this.#now + Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** Math.min(extra, 16));
    this.#schedule();
  }

  /** Begins a round: asks every replica for the changes after the last delivered one. */
  #begin(sender?: number): void {
    this.#stop();
    if (this.#over) return;
    const { crypto, replicas, wanted } = this.#options;
    const { view, connections } = replicas;
    this.#proof = new Proof({ crypto, view, after: this.#after, stamps: wanted.stamps });
    this.#sender = sender ?? replicas.nextReplier();
    this.#backlog.measureFrom(this.#now);
    const request = this.#requestAfter(this.#after);
    for (const [position, { ready }] of connections.entries()) if (ready) this.#ask(position, request);
    this.#schedule();
  }

  #ask(position: number, request?: LoneRequest): void {
    const { post } = this.#options;
    const proof = this.#proof;
    const asked = this.#asked[position];
    if (proof === null || asked === undefined) return;
    if (asked.request) this.#unwatch([position], asked.request);
    proof.asked(position);
    asked.request = request ?? this.#requestAfter(proof.proven);
    const pauseMs = Math.min(SILENCE_MS_MAX, UNANSWERED_MS * 2 ** asked.attempts);
    asked.againAt = this.#now + (position === this.#sender ? Math.max(pauseMs, this.#lateMs) : pauseMs);
    asked.attempts++;
    post.send(asked.request, { position, sender: this.#sender, stream: this });
  }

  #stop(): void {
    const requests = new Map<LoneRequest, number[]>();
    for (const [position, { request }] of this.#asked.entries()) {
      if (request) requests.getOrInsert(request, []).push(position);
    }
    for (const [request, positions] of requests) this.#unwatch(positions, request);
    this.#proof = null;
    this.#due = 0;
    this.#roundAt = Number.POSITIVE_INFINITY;
    this.#timer?.scheduled.cancel();
    this.#timer = null;
  }

  #unwatch(positions: readonly number[], { sequence }: LoneRequest): void {
    const { post, replicas } = this.#options;
    const end = post.build({ type: "unwatch", sequence });
    for (const position of positions) {
      this.#drop(position);
      if (replicas.connections[position]?.ready) post.send(end, { position, sender: this.#sender, stream: null });
    }
  }

  #schedule(): void {
    if (this.#over) return;
    const { clock, replicas } = this.#options;
    let at = this.#roundAt;
    if (this.#proof !== null) {
      if (this.#due > 0) at = Math.min(at, this.#lateAt);
      for (const [position, { againAt }] of this.#asked.entries()) {
        if (replicas.connections[position]?.ready) at = Math.min(at, againAt);
      }
    }
    if (at === Number.POSITIVE_INFINITY || (this.#timer !== null && this.#timer.at <= at)) return;
    this.#timer?.scheduled.cancel();
    this.#timer = { at, scheduled: clock.after(Math.max(0, at - this.#now), this.#checkDeadlines) };
  }

  /** Postpones retries on slow links, where a replica would resend data that is still in transit. */
  #allowForSlowLinks(now: number): void {
    const { replicas } = this.#options;
    const later = now + SLOW_LINK_STEP_MS;
    if (this.#due > 0 && now >= this.#lateAt && replicas.waitsFor(this.#sender, now)) this.#lateAt = later;
    for (const [position, asked] of this.#asked.entries()) {
      if (asked.request && now >= asked.againAt && replicas.waitsFor(position, now)) asked.againAt = later;
    }
  }

  readonly #checkDeadlines = (): void => {
    this.#timer = null;
    const now = this.#now;
    if (now >= this.#roundAt) {
      this.#begin();
      return;
    }
    if (this.#proof === null) {
      // Timers may fire slightly early.
      this.#schedule();
      return;
    }
    this.#allowForSlowLinks(now);
    if (this.#due > 0 && now >= this.#lateAt) {
      this.#late++;
      this.#replaceSender();
      return;
    }
    for (const [position, { againAt }] of this.#asked.entries()) {
      if (now < againAt || !this.#options.replicas.connections[position]?.ready) continue;
      if (position === this.#sender) {
        // The sender may just be slow, so give the next one more time.
        if (this.#due > 0) this.#late++;
        this.#replaceSender();
        return;
      }
      if (this.#lacksQuorum(this.#proof)) {
        this.#begin();
        return;
      }
      this.#ask(position);
    }
    this.#schedule();
  };
}
