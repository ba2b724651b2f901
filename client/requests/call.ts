/**
 * A caller's command (`Call`), and the request that carries it (`InFlight`). `Calls` keeps the callers' promises, and settles each promise
 * exactly once. It also removes the abort listener of a settled call, and reduces the number of open calls in the request.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import type { ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { RequestKind } from "../../protocol/ordering/request.ts";
import { onAbort } from "../base/cancelling.ts";
import type { Clock } from "../base/ports.ts";
import type { RequestProof } from "../connections/credentials.ts";
import type { Votes } from "./quorum.ts";

/**
 * How a command is sent.
 * - `write` and `read` are ordered, in separate requests: a read may be sent again in a new request, a write may not.
 * - `query` is a read that is first sent unordered. If the replicas' answers differ or are late, it is sent again as a `read`.
 * - `local` is a read that is sent unordered to one replica. The answer of this replica is enough.
 * - `resolve` asks for the outcome of an earlier request. Such a request is called RESOLVE.
 * - `administer` is a statement of administrators. It may be sent any number of times, because its own number prevents a second execution.
 */
export type Lane = "write" | "read" | "query" | "local" | "resolve" | "administer";

/**
 * Returns true if the requests of this lane are unordered. Unordered requests have their own sequence numbers, because replicas do not
 * execute them as part of the session.
 */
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

/** Who has got a request (router.ts). Members are given by their positions in the view. */
export type Route =
  /** All replicas had it from the beginning, so its latency shows how quick the cluster is. */
  | { readonly type: "sample" }
  /** All replicas got it after a shortcut had failed. */
  | { readonly type: "fallback" }
  | { readonly type: "leader"; readonly position: number }
  /** An unordered read that all but the `spared` members have got. */
  | { readonly type: "quorum"; readonly spared: readonly number[] }
  /** A local read, which goes to `InFlight.replier`. */
  | { readonly type: "one" };

export const SAMPLE: Route = { type: "sample" };
export const FALLBACK: Route = { type: "fallback" };
export const ONE: Route = { type: "one" };

/** The reply of one replica to a command. It is proven to come from this replica, but only a quorum of equal replies is an answer. */
export interface ReplicaReply {
  readonly replica: number;
  readonly status: ReplyStatus;
  /** SHA-256 of the results of the request that carried the command. Two replicas with equal digests have equal results. */
  readonly digest: string;
  /** This command's result, if the replica sent it and it matches the digest. */
  readonly result: Uint8Array | null;
}

/** One command and its caller's promise. `done` is true once the promise is settled. */
export interface Call {
  readonly command: Uint8Array;
  /** The lane in use now. The client can choose another lane when it sends the command again. `asked` is the lane that the caller chose. */
  lane: Lane;
  readonly asked: Lane;
  /** The deadline of the command in the cluster's time, in milliseconds since 1970. 0 means that there is no deadline. */
  readonly deadlineMs: number;
  /** The time on the monotonic clock at which the call times out. */
  readonly timeoutAt: number;
  /**
   * How many milliseconds the call waits for its own answer. The time in which the cluster answers earlier calls does not count. If this is
   * 0, the call waits until `timeoutAt` (timeouts.ts).
   */
  readonly ownMs: number;
  readonly settle: (result: Uint8Array) => void;
  readonly reject: (error: unknown) => void;
  /**
   * Returns true if the reply has no room for the read's result, because earlier results of the same request fill the reply. The client
   * then sends the read again in a new request.
   */
  readonly crowdedOut: ((result: Uint8Array) => boolean) | null;
  /**
   * True if every replica sends a large result in full. If false, one replica sends the full result, and the others send only its digest.
   */
  readonly everybody: boolean;
  /** Receives every verified reply to the request that carries the command. */
  readonly onReply: ((reply: ReplicaReply) => void) | null;
  /** The request whose outcome the call asks for, if the call is a RESOLVE for a request of this session. Otherwise null. */
  readonly target: InFlight | null;
  done: boolean;
  /** The request that carries the command, and the command's position there. */
  entry: InFlight | null;
  index: number;
  /** Stops listening to the caller's signal. */
  forget: (() => void) | null;
}

/**
 * One request. Invariants:
 * 1. `bytes` and `digest` never change: a retry sends the same request again.
 * 2. `open` counts the calls that are not done.
 * 3. An `abandoned` request is a write that no caller waits for any more. It is not sent again.
 * 4. `ackedBelow` tells the replicas that the client has finished all requests with lower sequences. The client still needs the outcome of
 *    an abandoned request, so `ackedBelow` cannot rise above the sequence of this request.
 */
export interface InFlight {
  readonly lane: Lane;
  readonly session: number;
  readonly sequence: number;
  readonly ackedBelow: number;
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  readonly calls: readonly Call[];
  /** Callers of `outcome()` that ask about this request. */
  readonly waiters: Call[];
  /** The replies of the members of one view, which count as votes for a result. `proof` authenticates the request for the same members. */
  votes: Votes;
  readonly sentAt: number;
  proof: RequestProof;
  /** The position of the member that must send the full result. With `everybody`, all members must send it. */
  replier: number;
  readonly everybody: boolean;
  route: Route;
  attempts: number;
  resendAt: number;
  /** The bytes besides `bytes` for which the replicas get time before the answer counts as late: earlier requests and large results. */
  otherBytes: number;
  /**
   * The time from which the replicas can work on the request: normally the time at which the client sent the request. If the replicas
   * answered BUSY, this is Infinity until the client sends the request again.
   */
  heldSince: number;
  timeoutAt: number;
  open: number;
  abandoned: boolean;
  /** The RESOLVE that was sent for this request and has no answer yet. */
  resolver: Call | null;
}

/** The options that a caller gives for one call. */
export interface CallOptions {
  readonly lane: Lane;
  readonly timeoutMs: number;
  /** True if the time in which the cluster answers earlier calls does not count towards `timeoutMs`. */
  readonly extendable?: boolean;
  readonly deadlineMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly target?: InFlight;
  readonly crowdedOut?: ((result: Uint8Array) => boolean) | undefined;
  readonly everybody?: boolean | undefined;
  readonly onReply?: ((reply: ReplicaReply) => void) | undefined;
}

/** The functions that settle the caller's promise. */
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

  /** The number of calls that are not settled. */
  get pending(): number {
    return this.#pending;
  }

  create(command: Uint8Array, options: CallOptions, { settle, reject }: Caller): Call {
    const { lane, signal = null } = options;
    const call: Call = {
      command,
      lane,
      asked: lane,
      deadlineMs: options.deadlineMs ?? 0,
      timeoutAt: this.#clock.monotonicMs() + options.timeoutMs,
      ownMs: options.extendable ? options.timeoutMs : 0,
      settle,
      reject,
      target: options.target ?? null,
      crowdedOut: options.crowdedOut ?? null,
      everybody: options.everybody ?? false,
      onReply: options.onReply ?? null,
      done: false,
      entry: null,
      index: 0,
      forget: null,
    };
    // The session refuses a call whose signal has aborted already.
    if (signal && !signal.aborted) call.forget = onAbort(signal, () => this.#onAbort(call, signal));
    this.#pending++;
    return call;
  }

  /** Marks the call as done without settling its promise. Returns false if the call was already done. */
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
