/** `ServiceProxy` sends opaque commands to a replicated service (docs/guides/own-service.md). `Kv` is built on it. */

import { hex } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { REPLY_STATUSES, type ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { decodeResults } from "../../protocol/store/commands.ts";
import { deadlineOf } from "../base/arguments.ts";
import { CALL_OPTIONS, guardAsync, guardSync } from "../base/entrance.ts";
import type { RequestId } from "../base/errors.ts";
import { FUNCTION } from "../base/kinds.ts";
import type { CallOptions, Consistency, WriteOptions } from "../base/kv-types.ts";
import type { QuorumListener } from "../base/quorum-news.ts";
import { unexpected } from "../base/results.ts";
import type { ReplicaState } from "../connections/replicas.ts";
import type { ReplicaReply, Tally } from "../requests/call.ts";
import type { Polls } from "../requests/polls.ts";
import type { Wanted } from "../watch/stream.ts";
import type { Subscription } from "../watch/watches.ts";
import type { RevisionFloor } from "./revision-floor.ts";
import { CANCELLABLE_INVOCATIONS, INVOCATIONS, REQUEST_ID } from "./service-signatures.ts";
import type { Session, SubmitOptions } from "./session.ts";

/** Options of every command. */
export interface InvokeOptions extends CallOptions {
  /**
   * Receives each replica's reply as it arrives, before a quorum has answered. If the function throws, the call is
   * aborted.
   */
  readonly onReply?: ((reply: ReplicaReply) => void) | undefined;
  /** @internal */
  readonly tally?: Tally | undefined;
}

/** Options of an ordered command. */
export interface OrderedOptions extends InvokeOptions, Pick<WriteOptions, "deadlineMs"> {}

/** Options of a command that changes nothing. */
export interface UnorderedOptions extends InvokeOptions {
  /** The consistency of the answer. Defaults to the connection's `consistency` option. */
  readonly consistency?: Consistency | undefined;
  /**
   * Order the command instead of asking a quorum directly. False by default. Not possible with the consistency "local".
   */
  readonly ordered?: boolean | undefined;
  /**
   * Recognizes the result that a service gives when earlier results have filled the reply
   * (`ExecutionContext.replyFull`). The client then sends the command again.
   */
  readonly crowdedOut?: ((result: Uint8Array) => boolean) | undefined;
  /**
   * Declares that the result never changes, so the client may accept it from f+1 replicas instead of a quorum. It may
   * then come from a lagging replica. False by default.
   */
  readonly immutable?: boolean | undefined;
}

/** The outcome of an ordered command. */
export type ServiceOutcome =
  /** The cluster executed the command, and the replicas still have its result. */
  | { readonly type: "replied"; readonly status: ReplyStatus; readonly bytes: Uint8Array }
  /** The command was executed, but its result is no longer available. */
  | { readonly type: "executed" }
  /** The cluster did not execute the command, and it will never execute it. */
  | { readonly type: "cancelled" }
  /** The replicas have forgotten the command's session, so its outcome can no longer be determined. */
  | { readonly type: "unknown" };

/** A command that was submitted and may have no result yet. */
export interface Invocation {
  /** Resolves with the result of the command. Callers may ignore this promise, even if it rejects. */
  readonly result: Promise<Uint8Array>;
  /**
   * Stops waiting: `result` rejects with ABORTED, unless it is settled. A command that was sent may still be executed.
   */
  cancel(reason?: unknown): void;
}

/** An ordered command that was submitted and may have no result yet. */
export interface OrderedInvocation extends Invocation {
  /**
   * Waits until `result` is settled, and returns the outcome. If the caller stopped waiting, a command that is not
   * executed yet is cancelled permanently.
   * @throws QuorateError: the errors of `ServiceProxy.outcome`
   */
  outcome(options?: CallOptions): Promise<ServiceOutcome>;
}

/**
 * A connection to a replicated service. Calls may run concurrently. Commands that are issued in one pass of the event
 * loop are sent in one request, and they may be executed in any order.
 *
 * @example
 * ```ts
 * const counter = await connectService({ cluster: ".kv/cluster.json" });
 * const total = await counter.invokeOrdered(new TextEncoder().encode("+1"));
 * await counter.close();
 * ```
 */
export class ServiceProxy implements AsyncDisposable {
  readonly #session: Session;
  readonly #timeoutMs: number;
  readonly #consistency: Consistency;

  /** @internal Use `connectService()`. */
  constructor(session: Session, defaults: { readonly timeoutMs: number; readonly consistency: Consistency }) {
    this.#session = session;
    this.#timeoutMs = defaults.timeoutMs;
    this.#consistency = defaults.consistency;
  }

  /** This client's id: 64 hexadecimal digits. */
  get clientId(): string {
    return hex(this.#session.client);
  }

  /** The newest view of the cluster that this client knows; see `Kv.view`. */
  get view(): View {
    return this.#session.chain.newest;
  }

  /** The replicas of the cluster, with their connection states. */
  replicas(): ReplicaState[] {
    return this.#session.replicas;
  }

  /**
   * Calls `listener` when the quorum is lost and when it returns. If it is lost already, the listener is called at
   * once. The listener must not throw. Returns the function that removes it.
   */
  onQuorum(listener: QuorumListener): () => void {
    return this.#session.onQuorum(listener);
  }

  /**
   * Orders a command, which is then executed exactly once. Every replica sends the whole result.
   * @throws UnknownOutcomeError UNKNOWN_OUTCOME, QUORUM_UNAVAILABLE, ABORTED, CLOSED when the command was sent and its
   *   result is not known: see `outcome()`.
   * @throws QuorateError REQUEST_TOO_LARGE, BUSY, DEADLINE, STORAGE_FULL, REFUSED, TIMEOUT, QUORUM_UNAVAILABLE (the
   *   command was not sent)
   */
  invokeOrdered(command: Uint8Array, options: OrderedOptions = {}): Promise<Uint8Array> {
    return this.order(command, options, true);
  }

  /**
   * Like `invokeOrdered`, but only one replica sends a result above 1 KiB in full; the others send its digest. This
   * saves traffic. If that replica withholds the bytes, the client sends the request again.
   * @throws the errors of `invokeOrdered`
   */
  invokeOrderedHashed(command: Uint8Array, options: OrderedOptions = {}): Promise<Uint8Array> {
    return this.order(command, options);
  }

  /**
   * Sends a command that changes nothing, without ordering it. Every replica sends the whole result. If no quorum
   * agrees within 100 ms, or the service says that it is not a query, the client orders it, so it may be executed more
   * than once. With `consistency: "local"` the client trusts one replica and orders nothing.
   * @throws QuorateError INVALID_ARGUMENT, REQUEST_TOO_LARGE, BUSY, REFUSED, TIMEOUT, QUORUM_UNAVAILABLE, ABORTED,
   * CLOSED
   */
  invokeUnordered(command: Uint8Array, options: UnorderedOptions = {}): Promise<Uint8Array> {
    return this.ask(command, options, true);
  }

  /**
   * Like `invokeUnordered`, but only one replica sends a result above 1 KiB in full; the others send its digest.
   * @throws the errors of `invokeUnordered`
   */
  invokeUnorderedHashed(command: Uint8Array, options: UnorderedOptions = {}): Promise<Uint8Array> {
    return this.ask(command, options);
  }

  /**
   * Like `invokeOrdered` or `invokeOrderedHashed`, but returns an object to wait for the result or to cancel the
   * command.
   */
  invokeOrderedAsync(command: Uint8Array, options: OrderedOptions & { hashed?: boolean } = {}): OrderedInvocation {
    const invocation = this.#invocation(options, (signal) =>
      this.order(command, { ...options, signal }, !options.hashed),
    );
    return { ...invocation, outcome: (asking) => this.#outcomeOf(invocation.result, asking) };
  }

  /**
   * Like `invokeUnordered` or `invokeUnorderedHashed`, but returns an object to wait for the result or to cancel the
   * command.
   */
  invokeUnorderedAsync(command: Uint8Array, options: UnorderedOptions & { hashed?: boolean } = {}): Invocation {
    return this.#invocation(options, (signal) => this.ask(command, { ...options, signal }, !options.hashed));
  }

  /**
   * Finds out whether an ordered command was executed, and cancels it permanently if it was not. Every answer except
   * "unknown" is final.
   * @throws QuorateError INVALID_ARGUMENT; TIMEOUT, QUORUM_UNAVAILABLE, ABORTED, CLOSED: retry
   */
  async outcome(requestId: RequestId, options: CallOptions = {}): Promise<ServiceOutcome> {
    const { session, sequence, index = 0 } = requestId;
    const { timeoutMs = this.#timeoutMs, signal } = options;
    const resolution = await this.#session.resolve({ session, sequence }, { timeoutMs, signal });
    if (resolution.type !== "replied") return resolution;
    const status = REPLY_STATUSES[resolution.status];
    const results = decoded(() => decodeResults(resolution.results));
    const bytes = isRejection(results) ? undefined : results[index];
    if (status === undefined || bytes === undefined) throw unexpected("an unreadable resolution");
    return asResult({ type: "replied", status, bytes });
  }

  /** @internal Replaces dead connections within `ms`, as lease renewals require. */
  noticeWithin(ms: number): void {
    this.#session.noticeWithin(ms);
  }

  /** @internal Use `Kv.watch()`. */
  watch(wanted: Wanted, after: number): Subscription {
    return this.#session.watch(wanted, after);
  }

  /** @internal */
  get closing(): AbortSignal {
    return this.#session.closing;
  }

  /** @internal */
  get floor(): RevisionFloor {
    return this.#session.floor;
  }

  /** @internal Use `Kv.receipt()`. */
  get polling(): { readonly polls: Polls; readonly timeoutMs: number } {
    return { polls: this.#session.polls, timeoutMs: this.#timeoutMs };
  }

  /** Rejects all pending calls with CLOSED and closes every connection. Await your calls first. */
  async close(): Promise<void> {
    await this.#session.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal Orders a command that stays unchanged. Unless `everybody` is set, one replica sends a large result. */
  order(command: Uint8Array, options: OrderedOptions, everybody = false): Promise<Uint8Array> {
    const { timeoutMs = this.#timeoutMs, signal, onReply, tally } = options;
    const deadlineMs = deadlineOf(options.deadlineMs);
    const extendable = options.timeoutMs === undefined;
    const how: SubmitOptions = { lane: "write", timeoutMs, deadlineMs, extendable, signal, onReply, tally, everybody };
    return this.#session.submit(command, how);
  }

  /** @internal Like `order`, for a command that changes nothing. */
  ask(command: Uint8Array, options: UnorderedOptions, everybody = false): Promise<Uint8Array> {
    const { timeoutMs = this.#timeoutMs, consistency = this.#consistency, ordered, signal, onReply, tally } = options;
    if (ordered && consistency === "local")
      return Promise.reject(new QuorateError("INVALID_ARGUMENT", "a read can be either local or ordered, not both"));
    const lane = consistency === "local" ? "local" : ordered ? "read" : "query";
    const extendable = options.timeoutMs === undefined && lane !== "local";
    const { crowdedOut, immutable } = options;
    const how: SubmitOptions = {
      lane,
      timeoutMs,
      extendable,
      signal,
      crowdedOut,
      immutable,
      onReply,
      tally,
      everybody,
    };
    return this.#session.submit(command, how);
  }

  #invocation({ signal }: InvokeOptions, submit: (signal: AbortSignal) => Promise<Uint8Array>): Invocation {
    const cancelled = new AbortController();
    const either = signal ? AbortSignal.any([signal, cancelled.signal]) : cancelled.signal;
    const result = submit(either);
    // The caller may use `outcome()` alone, so a rejection of `result` must not count as unhandled.
    result.catch(() => undefined);
    return { result, cancel: (reason) => cancelled.abort(reason) };
  }

  async #outcomeOf(result: Promise<Uint8Array>, options: CallOptions | undefined): Promise<ServiceOutcome> {
    try {
      return asResult({ type: "replied", status: "OK", bytes: await result });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const { outcome, requestId } = error.detail as { outcome?: string; requestId?: RequestId };
      // Return "executed" only if the result is gone. After a timeout or abort, it may still be retrievable.
      if (outcome === "executed" && error.code === "UNKNOWN_OUTCOME" && error.detail.have === undefined)
        return { type: "executed" };
      if (requestId) return this.outcome(requestId, options);
      if (outcome === "not-sent" || outcome === "not-executed") return { type: "cancelled" };
      throw error;
    }
  }
}
guardAsync(ServiceProxy.prototype, { ...INVOCATIONS, outcome: { requestId: REQUEST_ID, options: CALL_OPTIONS } });
guardSync(ServiceProxy.prototype, { ...CANCELLABLE_INVOCATIONS, onQuorum: { listener: FUNCTION } });
