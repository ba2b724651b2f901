/**
 * A caller's command (`Call`), the request that carries it (`InFlight`), and `Calls`, which settles each promise
 * exactly once.
 *
 * What lives as long as a request is not made by a literal. After a burst, V8 would allocate it in the old generation,
 * where it keeps all that it refers to until a full collection (decision 055).
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import type { ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import { type BodyState, REPEAT_BYTES_MIN } from "../../protocol/gateway/large-requests.ts";
import type { RequestKind } from "../../protocol/ordering/request.ts";
import { onAbort } from "../base/cancelling.ts";
import type { Clock } from "../base/ports.ts";
import type { RequestProof } from "../connections/credentials.ts";
import type { Uploads } from "../connections/uploads.ts";
import type { Votes } from "./quorum.ts";

/**
 * How a command is sent.
 * - `write` and `read` are ordered, in separate requests: a read may be sent again in a new request, a write may not.
 * - `query` is an unordered read. If the answers differ or are late, it becomes a `read`.
 * - `local` is an unordered read that one replica answers.
 * - `resolve` asks for the outcome of an earlier request.
 * - `administer` is a statement of administrators. Its own number prevents a second execution, so it may be repeated.
 */
export type Lane = "write" | "read" | "query" | "local" | "resolve" | "administer";

export function isUnordered(lane: Lane): boolean {
  return lane === "query" || lane === "local";
}

export const LANE_KINDS: Readonly<Record<Lane, RequestKind>> = {
  write: "ordered",
  read: "ordered",
  query: "unordered",
  local: "unordered",
  resolve: "resolve",
  administer: "administer",
};

/** Which replicas a request was sent to (router.ts). Members are given by their positions in the view. */
export type Route =
  /** Sent to all replicas from the start, so its latency measures the cluster's speed. */
  | { readonly type: "sample" }
  /** Sent to all replicas after a narrower route failed. */
  | { readonly type: "fallback" }
  | { readonly type: "leader"; readonly position: number }
  /** An unordered read, sent to all but the `spared` members: to a quorum, or a weak quorum if `weak`. */
  | { readonly type: "quorum"; readonly spared: readonly number[]; readonly weak?: true }
  /** A local read, which goes to `InFlight.replier`. */
  | { readonly type: "one" };

export const SAMPLE: Route = { type: "sample" };
export const FALLBACK: Route = { type: "fallback" };
export const ONE: Route = { type: "one" };

/**
 * The reply of one replica to a command. It is proven to come from this replica, but only a quorum of equal replies is
 * an answer.
 */
export interface ReplicaReply {
  readonly replica: number;
  readonly status: ReplyStatus;
  /**
   * SHA-256 of the results of the request that carried the command. Two replicas with equal digests have equal results.
   */
  readonly digest: string;
  /** This command's result, if the replica sent it and it matches the digest. */
  readonly result: Uint8Array | null;
}

/** Counts how often a traced command is sent. */
export interface Tally {
  sends: number;
}

export class Call {
  readonly command: Uint8Array;
  /** The lane now in use, which may differ from the one that the caller `asked` for. */
  lane: Lane;
  readonly asked: Lane;
  /** The deadline in milliseconds since 1970; 0 means none. */
  readonly deadlineMs: number;
  /** When the call times out, on the monotonic clock. */
  readonly timeoutAt: number;
  /** The timeout, excluding time that the cluster spends on earlier calls (timeouts.ts). 0 if `timeoutAt` is final. */
  readonly ownMs: number;
  readonly settle: (result: Uint8Array) => void;
  readonly reject: (error: unknown) => void;
  /** Recognizes a result that did not fit in the reply. The read is then resent. */
  readonly crowdedOut: ((result: Uint8Array) => boolean) | null;
  /** True if the caller guarantees that the result never changes, so one correct replica is enough. */
  readonly immutable: boolean;
  /** If true, every replica sends a large result in full, not only the replier. */
  readonly everybody: boolean;
  readonly onReply: ((reply: ReplicaReply) => void) | null;
  readonly tally: Tally | null;
  /** The most commands in an unordered request with this one, after a larger bundle was declined. 0 means no limit. */
  bundleMax = 0;
  done = false;
  /** The request that carries the command, and the command's position there. */
  entry: InFlight | null = null;
  index = 0;
  forget: (() => void) | null = null;

  constructor(command: Uint8Array, options: CallOptions, caller: Caller, now: number) {
    this.command = command;
    this.lane = options.lane;
    this.asked = options.lane;
    this.deadlineMs = options.deadlineMs ?? 0;
    this.timeoutAt = now + options.timeoutMs;
    this.ownMs = options.extendable ? options.timeoutMs : 0;
    this.settle = caller.settle;
    this.reject = caller.reject;
    this.crowdedOut = options.crowdedOut ?? null;
    this.immutable = options.immutable ?? false;
    this.everybody = options.everybody ?? false;
    this.onReply = options.onReply ?? null;
    this.tally = options.tally ?? null;
  }
}

/** A request's delivery state on one channel. */
export interface Delivery {
  /** Whether the gateway has the request body: "sent", its last report, or initially null. */
  body: BodyState | "sent" | null;
  /** Set while a REPEAT is unanswered. */
  asked: boolean;
}

/**
 * One request. Invariants:
 * 1. `bytes` and `digest` never change: a retry sends the same request again.
 * 2. `open` counts the calls that are not done.
 * 3. An `abandoned` request is a write that no caller waits for. It is not sent again.
 * 4. `ackedBelow` cannot pass an abandoned request, whose outcome is still needed.
 */
export class InFlight {
  readonly lane: Lane;
  readonly session: number;
  readonly sequence: number;
  readonly ackedBelow: number;
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  readonly calls: readonly Call[];
  /** Callers of `outcome()` that ask about this request. */
  readonly waiters: Call[] = [];
  /** The replies counted in the current view. */
  votes: Votes;
  readonly sentAt: number;
  proof: RequestProof;
  /** The delivery state per channel. Null if resends always carry the full request. */
  readonly deliveries: WeakMap<Uploads, Delivery> | null;
  /** The position of the member that must send the full result. */
  replier: number;
  readonly everybody: boolean;
  route: Route;
  attempts = 1;
  /**
   * The replies that it had when it was last sent, and the newest later request that was finished by then
   * (retry-timer.ts).
   */
  knownVoters = 0;
  knownOvertaker = 0;
  resendAt: number;
  /** Bytes queued ahead of this request, which delay its resend. */
  otherBytes = 0;
  /**
   * When the replicas could first process the request; Infinity from BUSY until the resend. Transfer progress resets
   * it.
   */
  heldSince: number;
  timeoutAt = Number.POSITIVE_INFINITY;
  open: number;
  abandoned = false;
  resolver: Call | null = null;

  constructor(
    content: Pick<InFlight, "lane" | "session" | "sequence" | "ackedBelow" | "calls">,
    sent: Pick<InFlight, "bytes" | "digest" | "votes" | "sentAt" | "proof" | "replier" | "route" | "resendAt">,
  ) {
    const { lane, calls } = content;
    this.lane = lane;
    this.session = content.session;
    this.sequence = content.sequence;
    this.ackedBelow = content.ackedBelow;
    this.bytes = sent.bytes;
    this.digest = sent.digest;
    this.calls = calls;
    this.votes = sent.votes;
    this.sentAt = sent.sentAt;
    this.proof = sent.proof;
    this.deliveries = sent.bytes.length >= REPEAT_BYTES_MIN && LANE_KINDS[lane] === "ordered" ? new WeakMap() : null;
    this.replier = sent.replier;
    this.everybody = calls[0]?.everybody ?? false;
    this.route = sent.route;
    this.resendAt = sent.resendAt;
    this.heldSince = sent.sentAt;
    this.open = calls.length;
  }
}

export interface CallOptions {
  readonly lane: Lane;
  readonly timeoutMs: number;
  /** If true, time that the cluster spends on earlier calls does not count towards `timeoutMs`. */
  readonly extendable?: boolean;
  readonly deadlineMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly crowdedOut?: ((result: Uint8Array) => boolean) | undefined;
  readonly immutable?: boolean | undefined;
  readonly everybody?: boolean | undefined;
  readonly onReply?: ((reply: ReplicaReply) => void) | undefined;
  readonly tally?: Tally | undefined;
}

export interface Caller {
  readonly settle: (result: Uint8Array) => void;
  readonly reject: (error: unknown) => void;
}

export class Calls {
  readonly #clock: Clock;
  readonly #onAbort: (call: Call, signal: AbortSignal) => void;
  #pending = 0;

  constructor(clock: Clock, onAbort: (call: Call, signal: AbortSignal) => void) {
    this.#clock = clock;
    this.#onAbort = onAbort;
  }

  get pending(): number {
    return this.#pending;
  }

  create(command: Uint8Array, options: CallOptions, caller: Caller): Call {
    const { signal } = options;
    const call = new Call(command, options, caller, this.#clock.monotonicMs());
    // The session itself rejects a call whose signal is already aborted.
    if (signal && !signal.aborted) call.forget = onAbort(signal, () => this.#onAbort(call, signal));
    this.#pending++;
    return call;
  }

  /** Marks the call as done without settling it. Returns false if it was already done. */
  detach(call: Call): boolean {
    if (call.done) return false;
    call.done = true;
    this.#pending--;
    if (call.entry) call.entry.open--;
    call.forget?.();
    return true;
  }

  settle(call: Call, result: Uint8Array): void {
    if (this.detach(call)) call.settle(result);
  }

  reject(call: Call, error: unknown): void {
    if (this.detach(call)) call.reject(error);
  }
}
