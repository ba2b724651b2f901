/**
 * A stream of changes from the replicas, for one or more watches of a session (docs/internals/store.md, "Watches"). The stream asks every connected
 * replica for the changes after the last delivered change. Only one replica, the sender, sends the changes in full; the others send
 * digests. Replicas answer one request many times. `proof.ts` decides which changes are proven.
 *
 * If the sender fails, a new round begins: the next replica becomes the sender, and it sends the changes after the last delivered one. The
 * stream continues in the same way after a reconnect, a restart or a change of the view, so replicas need not remember it. Replicas that do
 * not answer are asked again, and each pause is longer than the one before.
 *
 * Invariants: 1. Only answers to the newest request to a replica count. 2. Every proven change is delivered once and in order.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, type QuorateError } from "../../protocol/base/errors.ts";
import { LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Reply } from "../../protocol/gateway/client-frames.ts";
import { decodeResults } from "../../protocol/store/commands.ts";
import {
  decodeStoreResult,
  type StoreCommand,
  type StoreCommandOf,
  type StoreResult,
} from "../../protocol/store/store-commands.ts";
import type { Clock, Scheduled } from "../base/ports.ts";
import type { Replicas } from "../connections/replicas.ts";
import type { LoneRequest } from "../requests/sender.ts";
import { endOfWatch } from "./ending.ts";
import { Proof, type Proven } from "./proof.ts";

/** When a correct replica knows of changes, the sender must send them within this time. The time doubles with each failure. */
const LATE_MS = 200;
const LATE_MS_MAX = 120_000;
/** Each time the sender sends its changes in time, the number of failures falls by this much. */
const LATE_PER_ANSWER = 1 / 8;
/** The pause before the next attempt, after every replica has failed as the sender. */
const PAUSE_MS = 100;
const PAUSE_MS_MAX = 1_000;
/** If a replica does not answer the first request, the stream asks it again after this time. The next pause is twice as long. */
const UNANSWERED_MS = 500;
/** If a replica says that it cannot answer yet, the stream asks it again after this time at the latest. */
const NOT_READY_MS_MAX = 2_000;
/** A replica reports its progress at least every 10 s. If a replica is silent for this long, it has forgotten the request. */
const SILENCE_MS_MAX = 25_000;

/** The watched keys, and which kinds of changes the watches want. */
export type Wanted = Omit<StoreCommandOf<"watch">, "type" | "after">;

/** Sends requests to single replicas. */
export interface Post {
  build(command: StoreCommand): LoneRequest;
  /** Sends a request to the replica at `position`. Answers to it belong to `stream`. */
  send(request: LoneRequest, to: { position: number; sender: number; stream: Stream | null }): void;
  /** Ignores all further answers to this request. */
  forget(position: number, digest: Digest): void;
  /** Call this when a replica demands signatures. All further requests are then signed. */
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
  /** True if several watches share the stream. */
  readonly shared: boolean;
  /** Receives the proven changes. It may close the stream. */
  onProven(proven: Proven): void;
  /** Called when the replicas have ended the stream. Nothing follows. */
  onEnded(error: QuorateError): void;
}

/** What the stream knows of the member at one position. */
interface Asked {
  request: LoneRequest | null;
  /** How often the member was asked since its last answer. */
  attempts: number;
  againAt: number;
  /** The result with which the member ended the stream, or null. */
  end: StoreResult | null;
}

export class Stream {
  readonly #options: StreamOptions;
  #after: number;
  /** The object that decides which changes are proven. Null while the stream asks no replica for changes. */
  #proof: Proof | null = null;
  #asked: Asked[] = [];
  /** The ids of the members of this view that have reported. */
  readonly #answered = new Set<number>();
  /** The position of the member that sends the changes. */
  #sender = -1;
  #over = false;
  /** When the last proven changes were delivered. */
  #deliveredAt = 0;
  /** How many rounds have begun since the last delivered change. In each round, another replica is the sender. */
  #rounds = 0;
  #roundAt = Number.POSITIVE_INFINITY;
  /** How often senders were late. Changes that came in time reduce this number. */
  #late = 0;
  /** The sender must send all changes up to this revision before `#lateAt`. 0 means that no changes are missing. */
  #due = 0;
  #lateAt = Number.POSITIVE_INFINITY;
  #timer: { readonly at: number; readonly scheduled: Scheduled } | null = null;

  constructor(options: StreamOptions) {
    this.#options = options;
    this.#after = options.after;
  }

  /** All changes up to this revision were delivered. */
  get after(): number {
    return this.#after;
  }

  /** A revision that the cluster is known to have reached. `after` alone may lie in the future, but then no correct member answers. */
  get reached(): number {
    return this.#answered.size >= this.#options.replicas.view.quorum ? this.#after : 0;
  }

  /** Starts the stream, or starts it again after a change of the view. */
  begin(): void {
    const { view } = this.#options.replicas;
    this.#answered.clear();
    const before = new Set(this.#asked.map(({ request }) => request));
    this.#asked = view.members.map(() => ({ request: null, attempts: 0, againAt: 0, end: null }));
    // End the old requests at all members, because a member's position may differ from its position in the previous view.
    for (const request of before) if (request) this.#unwatch([...view.members.keys()], request);
    this.#begin();
  }

  /** Ends the stream in this client and at the replicas. */
  close(): void {
    this.#over = true;
    this.#stop();
  }

  /** Call this when a replica is connected. The replica does not know this stream yet. */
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

  /** Handles a verified reply of the member at `position`. */
  receive(position: number, reply: Reply): void {
    const asked = this.#asked[position];
    const proof = this.#proof;
    if (proof === null || asked?.request?.digest !== reply.requestDigest) return;
    if (reply.status !== "OK") {
      this.#declined(position, reply);
      return;
    }
    const result = this.#resultOf(position, reply);
    if (result !== null && result.type !== "changes") {
      this.#ended(position, result);
      return;
    }
    this.#answered.add(reply.replica);
    const digest = reply.resultDigest;
    if (position === this.#sender && result !== null) proof.supply(position, { ...result, digest });
    else proof.report(position, { upTo: reply.position, digest });
    // After a normal answer, the stream gives the member more time before it asks the member again. A member that contradicts the sender
    // gets no more time, so the stream soon asks it again. This makes sense, because perhaps the sender was wrong, or somebody repairs the
    // member.
    if (!proof.contradicts(position)) {
      asked.attempts = 0;
      asked.end = null;
      asked.againAt = this.#now + SILENCE_MS_MAX;
    }
    this.#deliver(proof);
  }

  get #now(): number {
    return this.#options.clock.monotonicMs();
  }

  /**
   * Returns the result in the reply, or null if the reply has no bytes that match its digest. A large result is accepted only from the
   * sender.
   */
  #resultOf(position: number, { body, result, resultDigest }: Reply): StoreResult | null {
    if (body !== "full" || (position !== this.#sender && result.length > LARGE_RESULT_BYTES)) return null;
    if (this.#options.crypto.sha256(result) !== resultDigest) return null;
    const read = decoded(() => {
      const [first, ...more] = decodeResults(result);
      return first === undefined || more.length > 0 ? null : decodeStoreResult(first);
    });
    return isRejection(read) ? null : read;
  }

  #deliver(proof: Proof): void {
    const proven = proof.take();
    if (proven !== null) {
      this.#after = proven.upTo;
      this.#rounds = 0;
      this.#deliveredAt = this.#now;
      this.#options.onProven(proven);
      if (this.#over) return;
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

  /**
   * If a correct replica knows changes that the sender has not sent, the sender must send them before `#lateAt`. This method sets that
   * time, and removes it when the sender has sent the changes.
   */
  #judgeSender({ sent, missing }: Proof): void {
    if (this.#due > 0 && (sent >= this.#due || missing === 0)) {
      this.#due = 0;
      this.#late = Math.max(0, this.#late - LATE_PER_ANSWER);
    }
    if (this.#due > 0 || missing === 0) return;
    this.#due = missing;
    this.#lateAt = this.#now + this.#lateMs;
  }

  /** How long the sender may need for its next changes. After failures it gets more time, because the connections may be slow. */
  get #lateMs(): number {
    return Math.min(LATE_MS_MAX, LATE_MS * 2 ** Math.floor(this.#late));
  }

  /**
   * Handles a reply that contains advice instead of changes, for example BUSY. Normally, the stream asks the replica again later. But a
   * refusal ends the stream at this replica. BUSY also does so if several watches share the stream.
   */
  #declined(position: number, reply: Reply): void {
    if (reply.status === "MUST_SIGN") this.#options.post.sign();
    if (reply.status === "REFUSED") {
      const code = new TextDecoder().decode(reply.result.subarray(0, 64));
      this.#ended(position, { type: "refused", code, message: "the replicas refuse to watch this" });
      return;
    }
    if (reply.status === "BUSY" && this.#options.shared) {
      this.#ended(position, {
        type: "refused",
        code: "BUSY",
        message: "the replicas have no room for so many watches",
      });
      return;
    }
    if (reply.status === "NOT_READY") {
      const asked = this.#asked[position] as Asked;
      asked.againAt = Math.min(asked.againAt, this.#now + NOT_READY_MS_MAX);
    }
    this.#giveUp(position);
  }

  /**
   * Handles a reply with which a replica ends the stream. The stream is over if so many replicas end it that the other replicas cannot form
   * a quorum. Then at least one correct replica has ended it.
   */
  #ended(position: number, result: StoreResult): void {
    const { view } = this.#options.replicas;
    const asked = this.#asked[position] as Asked;
    asked.end = result;
    const error = endOfWatch(
      view,
      this.#asked.map(({ end }) => end),
      this.#options.shared,
    );
    if (error === null) this.#giveUp(position);
    else {
      this.close();
      this.#options.onEnded(error);
    }
  }

  /**
   * True if a replica has ended the stream, and the others cannot prove the next changes, because too few of them answer or confirm. Example:
   * the history does not contain these changes any more, but some replicas have sent them before. If all replicas are asked again for the
   * same changes, all correct ones give the same answer.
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

  /** Gives up the request to a replica that does not answer it. If this replica was the sender, another replica becomes the sender. */
  #giveUp(position: number): void {
    this.#drop(position);
    this.#proof?.lost(position);
    if (position === this.#sender) this.#replaceSender();
    else this.#schedule();
  }

  /** Ignores all answers of this replica until it gets another request. */
  #drop(position: number): void {
    const asked = this.#asked[position] as Asked;
    if (asked.request) this.#options.post.forget(position, asked.request.digest);
    asked.request = null;
  }

  /**
   * Makes the next replica the sender. The new sender continues after the last delivered change. If all replicas have failed, there is a
   * pause first.
   */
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
  #begin(): void {
    this.#stop();
    if (this.#over) return;
    const { crypto, replicas, post, wanted } = this.#options;
    const { view, connections } = replicas;
    this.#proof = new Proof({ crypto, view, after: this.#after });
    this.#sender = replicas.nextReplier();
    const request = post.build({ type: "watch", after: this.#after, ...wanted });
    for (const [position, { ready }] of connections.entries()) if (ready) this.#ask(position, request);
    this.#schedule();
  }

  #ask(position: number, request?: LoneRequest): void {
    const { post, wanted } = this.#options;
    const proof = this.#proof;
    const asked = this.#asked[position];
    if (proof === null || asked === undefined) return;
    if (asked.request) this.#unwatch([position], asked.request);
    proof.asked(position);
    asked.request = request ?? post.build({ type: "watch", after: proof.proven, ...wanted });
    const pauseMs = Math.min(SILENCE_MS_MAX, UNANSWERED_MS * 2 ** asked.attempts);
    asked.againAt = this.#now + (position === this.#sender ? Math.max(pauseMs, this.#lateMs) : pauseMs);
    asked.attempts++;
    post.send(asked.request, { position, sender: this.#sender, stream: this });
  }

  /** Ends the stream at the replicas. */
  #stop(): void {
    const requests = new Map<LoneRequest, number[]>();
    for (const [position, { request }] of this.#asked.entries()) {
      if (request) requests.set(request, [...(requests.get(request) ?? []), position]);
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

  /** Sets the timer for the next time at which the stream must do something. */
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
    this.#timer = { at, scheduled: clock.after(Math.max(0, at - this.#now), this.#look) };
  }

  readonly #look = (): void => {
    this.#timer = null;
    const now = this.#now;
    if (now >= this.#roundAt) {
      this.#begin();
      return;
    }
    if (this.#proof === null) {
      // The timer of a pause may fire a little too early. Then wait for the rest of the pause.
      this.#schedule();
      return;
    }
    if (this.#due > 0 && now >= this.#lateAt) {
      this.#late++;
      this.#replaceSender();
      return;
    }
    for (const [position, { againAt }] of this.#asked.entries()) {
      if (now < againAt || !this.#options.replicas.connections[position]?.ready) continue;
      if (position === this.#sender) {
        // If changes are missing, the sender may only be slow. So the next sender gets more time.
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
