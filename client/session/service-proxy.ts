/** `ServiceProxy` sends opaque commands to a replicated service (docs/guides/own-service.md). `Kv` is built on it. */

import { hex, isBytes } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { REPLY_STATUSES, type ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { decodeResults } from "../../protocol/store/commands.ts";
import { deadlineOf, timeoutOf } from "../base/arguments.ts";
import type { RequestId } from "../base/errors.ts";
import type { CallOptions, Consistency, WriteOptions } from "../base/kv-types.ts";
import { CALL, checkOptions, invalidCall, kindOf } from "../base/options.ts";
import type { QuorumListener } from "../base/quorum-news.ts";
import { unexpected } from "../base/results.ts";
import type { ReplicaState } from "../connections/replicas.ts";
import type { ReplicaReply, Tally } from "../requests/call.ts";
import type { Polls } from "../requests/polls.ts";
import type { Wanted } from "../watch/stream.ts";
import type { Subscription } from "../watch/watches.ts";
import type { RevisionFloor } from "./revision-floor.ts";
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
  async invokeOrdered(command: Uint8Array, options: OrderedOptions = {}): Promise<Uint8Array> {
    const bytes = checkedCommand("invokeOrdered", command, options, ORDERED);
    return this.#submit(bytes, () => this.#ordered(options, { everybody: true }));
  }

  /**
   * Like `invokeOrdered`, but only one replica sends a result above 1 KiB in full; the others send its digest. This
   * saves traffic. If that replica withholds the bytes, the client sends the request again.
   * @throws the errors of `invokeOrdered`
   */
  async invokeOrderedHashed(command: Uint8Array, options: OrderedOptions = {}): Promise<Uint8Array> {
    const bytes = checkedCommand("invokeOrderedHashed", command, options, ORDERED);
    return this.#submit(bytes, () => this.#ordered(options, { everybody: false }));
  }

  /**
   * Sends a command that changes nothing, without ordering it. Every replica sends the whole result. If no quorum
   * agrees within 100 ms, or the service says that it is not a query, the client orders it, so it may be executed more
   * than once. With `consistency: "local"` the client trusts one replica and orders nothing.
   * @throws QuorateError INVALID_ARGUMENT, REQUEST_TOO_LARGE, BUSY, REFUSED, TIMEOUT, QUORUM_UNAVAILABLE, ABORTED,
   * CLOSED
   */
  async invokeUnordered(command: Uint8Array, options: UnorderedOptions = {}): Promise<Uint8Array> {
    const bytes = checkedCommand("invokeUnordered", command, options, UNORDERED);
    return this.#submit(bytes, () => this.#unordered(options, { everybody: true }));
  }

  /**
   * Like `invokeUnordered`, but only one replica sends a result above 1 KiB in full; the others send its digest.
   * @throws the errors of `invokeUnordered`
   */
  async invokeUnorderedHashed(command: Uint8Array, options: UnorderedOptions = {}): Promise<Uint8Array> {
    const bytes = checkedCommand("invokeUnorderedHashed", command, options, UNORDERED);
    return this.#submit(bytes, () => this.#unordered(options, { everybody: false }));
  }

  /**
   * Like `invokeOrdered` or `invokeOrderedHashed`, but returns an object to wait for the result or to cancel the
   * command.
   */
  invokeOrderedAsync(command: Uint8Array, options: OrderedOptions & { hashed?: boolean } = {}): OrderedInvocation {
    const bytes = checkedCommand("invokeOrderedAsync", command, options, { ...ORDERED, hashed: true });
    const everybody = options.hashed !== true;
    const invocation = this.#invocation(options, async (signal) =>
      this.#session.submit(bytes, this.#ordered({ ...options, signal }, { everybody })),
    );
    return { ...invocation, outcome: (asking) => this.#outcomeOf(invocation.result, asking) };
  }

  /**
   * Like `invokeUnordered` or `invokeUnorderedHashed`, but returns an object to wait for the result or to cancel the
   * command.
   */
  invokeUnorderedAsync(command: Uint8Array, options: UnorderedOptions & { hashed?: boolean } = {}): Invocation {
    const bytes = checkedCommand("invokeUnorderedAsync", command, options, { ...UNORDERED, hashed: true });
    const everybody = options.hashed !== true;
    return this.#invocation(options, (signal) =>
      this.#submit(bytes, () => this.#unordered({ ...options, signal }, { everybody })),
    );
  }

  /**
   * Finds out whether an ordered command was executed, and cancels it permanently if it was not. Every answer except
   * "unknown" is final.
   * @throws QuorateError INVALID_ARGUMENT; TIMEOUT, QUORUM_UNAVAILABLE, ABORTED, CLOSED: retry
   */
  async outcome(requestId: RequestId, options: CallOptions = {}): Promise<ServiceOutcome> {
    checkOptions("outcome", options, CALL);
    const { session, sequence, index = 0 } = requestId;
    if (!Number.isSafeInteger(session) || session < 1 || !Number.isSafeInteger(sequence) || sequence < 1) {
      throw new QuorateError(
        "INVALID_ARGUMENT",
        "a request id must have a session and a sequence number, both positive integers",
      );
    }
    const { timeoutMs = this.#timeoutMs, signal } = options;
    const asked = { timeoutMs: timeoutOf(timeoutMs), signal };
    const resolution = await this.#session.resolve({ session, sequence }, asked);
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

  #ordered(options: OrderedOptions, { everybody }: { everybody: boolean }): SubmitOptions {
    const { timeoutMs = this.#timeoutMs, deadlineMs, signal, onReply } = options;
    return {
      lane: "write",
      timeoutMs: timeoutOf(timeoutMs),
      deadlineMs: deadlineOf(deadlineMs),
      extendable: options.timeoutMs === undefined,
      signal,
      onReply,
      tally: options.tally,
      everybody,
    };
  }

  /**
   * Invalid options reject the promise like every other error. An async function would resolve a second promise with
   * the bytes, which is slow.
   */
  #submit(command: Uint8Array, readOptions: () => SubmitOptions): Promise<Uint8Array> {
    try {
      return this.#session.submit(command, readOptions());
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #unordered(options: UnorderedOptions, { everybody }: { everybody: boolean }): SubmitOptions {
    const { timeoutMs = this.#timeoutMs, signal, crowdedOut, immutable, onReply } = options;
    const lane = this.#laneOf(options);
    return {
      lane,
      timeoutMs: timeoutOf(timeoutMs),
      extendable: options.timeoutMs === undefined && lane !== "local",
      signal,
      crowdedOut,
      immutable,
      onReply,
      tally: options.tally,
      everybody,
    };
  }

  #laneOf({ consistency = this.#consistency, ordered = false }: UnorderedOptions): SubmitOptions["lane"] {
    switch (consistency) {
      case "local":
        if (ordered) throw new QuorateError("INVALID_ARGUMENT", "a read can be either local or ordered, not both");
        return "local";
      case "linearizable":
        return ordered ? "read" : "query";
      default:
        throw new QuorateError(
          "INVALID_ARGUMENT",
          `consistency must be "linearizable" or "local", not "${consistency}"`,
        );
    }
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

const ORDERED = { ...CALL, onReply: true, deadlineMs: true };
const UNORDERED = { ...CALL, onReply: true, consistency: true, ordered: true, crowdedOut: true, immutable: true };

/** Skips the commands of `Kv`, which have an internal option: their callers' options are already checked. */
function checkedCommand(call: string, command: Uint8Array, options: InvokeOptions, known: object): Uint8Array {
  const isOwn = typeof options === "object" && options !== null && "tally" in options;
  if (isOwn) return command;
  checkOptions<object>(call, options, known);
  if (!isBytes(command))
    throw invalidCall(call, `expects a Uint8Array, not ${kindOf(command)}; encode the command first`);
  // The command is sent later, when the caller may have reused its buffer.
  return new Uint8Array(command);
}
