/** Sends the commands of the key-value service and reads their results, for all `Kv` objects of one connection. */

import { latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import {
  encodeStoreCommand,
  type StoreCommand,
  type StoreCommandOf,
  type StoreResult,
} from "../../protocol/store/store-commands.ts";
import { systemClock } from "../base/clock.ts";
import type { RequestId } from "../base/errors.ts";
import type { CallOptions, Consistency, ReadOptions, WriteOptions } from "../base/kv-types.ts";
import type { Clock } from "../base/ports.ts";
import { withRefusal } from "../base/refusals.ts";
import { atLevel, crowdedOut, readResult } from "../base/results.ts";
import { type CallTrace, operationOf, type TraceChannel } from "../base/tracing.ts";
import type { Tally } from "../requests/call.ts";
import { withOutcome } from "../requests/failures.ts";
import { revisionIn } from "../session/revision-floor.ts";
import type { OrderedOptions, ServiceProxy } from "../session/service-proxy.ts";

/**
 * Retries of a write that was not executed because earlier commands had filled its request or the reply: `always` many,
 * and more until its timeout. Each request executes at least one of its up to 1,024 commands.
 */
const CROWDED_OUT = { always: 8, most: 1_024 } as const;
/** Timeout for resolving a refused write's outcome; a cluster with full disks cannot answer. */
const OUTCOME_MS = 1_000;

const isFuture = (result: StoreResult): boolean => result.type === "refused" && result.code === "FUTURE_REVISION";

/** A refusal may come from a lagging replica, so it needs a quorum even if the read is immutable. */
const isRefusal = ({ type }: StoreResult): boolean => type === "refused" || type === "compacted";

/** A symbol, because the options come from callers, who must not be able to weaken a read by a stray field. */
export const IMMUTABLE: unique symbol = Symbol("immutable");

export interface PagedReadOptions extends ReadOptions {
  /** The command reads at a revision that an earlier page has confirmed, so f+1 equal answers suffice. */
  readonly [IMMUTABLE]?: boolean | undefined;
}

type Tracing = Tally & { outcome: CallTrace["outcome"] };

export interface CommandsOptions {
  readonly clock: Clock;
  readonly orderedReads: boolean;
  readonly consistency: Consistency;
  readonly trace?: TraceChannel | undefined;
}

export class Commands {
  readonly service: ServiceProxy;
  readonly clock: Clock;
  readonly #options: CommandsOptions;

  constructor(service: ServiceProxy, options: Partial<CommandsOptions> = {}) {
    this.service = service;
    this.#options = {
      orderedReads: false,
      consistency: "linearizable",
      ...options,
      clock: options.clock ?? systemClock(),
    };
    this.clock = this.#options.clock;
  }

  /** `command` is a function so that a wrong argument rejects the promise instead of throwing. */
  async write<C extends StoreCommand, R>(
    options: WriteOptions,
    command: () => C,
    decode: (result: StoreResult, command: C) => R,
  ): Promise<R> {
    const { timeoutMs, deadlineMs, signal } = options;
    const made = command();
    const bytes = encodeStoreCommand(made);
    const begunAt = this.clock.monotonicMs();
    const floor = this.service.floor.revision;
    const tally = this.#newTally();
    try {
      let result: Uint8Array;
      let again = 0;
      do {
        const leftMs =
          timeoutMs === undefined || again === 0 ? timeoutMs : begunAt + timeoutMs - this.clock.monotonicMs();
        const asked = { timeoutMs: leftMs, deadlineMs, signal, tally };
        try {
          result = await this.service.order(bytes, asked);
        } catch (error) {
          result = await this.#resolveRefused(made, error, asked);
        }
      } while (crowdedOut(result) && this.#triesAgain(again++, begunAt, timeoutMs));
      const written = readResult(result);
      // The write's result is known, so a failed rollback check must not hide it.
      if (this.service.floor.inDoubt) await this.#checkFloor(options, begunAt).catch(() => undefined);
      const error = this.#wentBack(written, floor);
      if (error) throw withOutcome(error, "executed");
      return decode(atLevel(made, written), made);
    } catch (error) {
      if (tally) tally.outcome = error instanceof QuorateError ? error.code : "error";
      throw withRefusal(error, made);
    } finally {
      if (tally) this.#publish(made, begunAt, tally);
    }
  }

  #triesAgain(retries: number, begunAt: number, timeoutMs = this.service.polling.timeoutMs): boolean {
    if (retries < CROWDED_OUT.always) return true;
    // An attempt that times out has an unknown outcome, so leave time for two of the average length.
    const elapsedMs = this.clock.monotonicMs() - begunAt;
    return retries < CROWDED_OUT.most && elapsedMs + (2 * elapsedMs) / retries < timeoutMs;
  }

  #newTally(): Tracing | undefined {
    return this.#options.trace?.hasSubscribers ? { sends: 0, outcome: "ok" } : undefined;
  }

  #publish(command: StoreCommand, begunAt: number, { sends, outcome }: Tracing): void {
    const durationMs = this.clock.monotonicMs() - begunAt;
    this.#options.trace?.publish({
      operation: operationOf(command),
      startMs: this.clock.wallMs() - durationMs,
      durationMs,
      retries: Math.max(0, sends - 1),
      outcome,
      clientId: this.service.clientId,
    });
  }

  #checkFloor({ timeoutMs = this.service.polling.timeoutMs, signal }: CallOptions, begunAt: number): Promise<void> {
    return this.service.floor.check({ timeoutMs: Math.max(1, begunAt + timeoutMs - this.clock.monotonicMs()), signal });
  }

  #wentBack(result: StoreResult, floorBefore: number): QuorateError | null {
    const { floor } = this.service;
    floor.compare(result, floorBefore);
    floor.raise(revisionIn(result));
    return floor.error;
  }

  /** A write that a quorum has refused may still be executed, so the client asks for its outcome. */
  async #resolveRefused(command: StoreCommand, error: unknown, options: OrderedOptions): Promise<Uint8Array> {
    if (!(error instanceof QuorateError) || error.detail.reason === undefined || !error.detail.requestId) throw error;
    const asked = { signal: options.signal, timeoutMs: Math.min(options.timeoutMs ?? OUTCOME_MS, OUTCOME_MS) };
    const outcome = await this.service.outcome(error.detail.requestId as RequestId, asked).catch(() => null);
    if (outcome?.type === "replied") return outcome.bytes;
    const message = error.code === "NOT_PERMITTED" ? this.#forbiddenText(command) : error.message;
    const detail = outcome?.type === "cancelled" ? { ...error.detail, outcome: "not-executed" } : error.detail;
    throw new QuorateError(error.code, message, detail);
  }

  /**
   * Builds the error message for a refusal without one, as gateways send for a large forbidden write or a revoked
   * client.
   */
  #forbiddenText(command: StoreCommand): string {
    const what = "key" in command ? `to write ${keyText(latin1(command.key))}` : "for this command";
    const client = shownName(null, this.service.clientId);
    return `client ${client} has no right ${what}, or was revoked; kv whoami shows its rights; under a joint rule, use --propose`;
  }

  async read<C extends StoreCommand, R>(
    options: PagedReadOptions,
    command: () => C,
    decode: (result: StoreResult, command: C) => R,
  ): Promise<R> {
    const { timeoutMs, signal, consistency = this.#options.consistency } = options;
    const ordered = options.ordered ?? (consistency !== "local" && this.#options.orderedReads);
    const made = command();
    const tally = this.#newTally();
    const immutable = options[IMMUTABLE] === true && !ordered && consistency !== "local";
    const submit = { timeoutMs, signal, consistency, ordered, crowdedOut, tally, immutable };
    const bytes = encodeStoreCommand(made);
    const begunAt = this.clock.monotonicMs();
    try {
      let result = readResult(await this.service.ask(bytes, submit));
      if (immutable && isRefusal(result)) {
        result = readResult(await this.service.ask(bytes, { ...submit, immutable: false }));
      }
      // Try other replicas: an earlier page, and its revision, may have come from a replica that is ahead of this one.
      for (let asked = 1; consistency === "local" && isFuture(result) && asked < this.service.view.n; asked++) {
        result = readResult(await this.service.ask(bytes, submit));
      }
      if (consistency !== "local") {
        if (this.service.floor.inDoubt) await this.#checkFloor(options, begunAt);
        const error = this.#wentBack(result, 0);
        if (error) throw error;
      }
      return decode(atLevel(made, result), made);
    } catch (error) {
      if (tally) tally.outcome = error instanceof QuorateError ? error.code : "error";
      throw withRefusal(error, made);
    } finally {
      if (tally) this.#publish(made, begunAt, tally);
    }
  }

  /**
   * All correct replicas return the same page for a past revision, so f+1 answers suffice. A refusal may come from a
   * lagging replica, so it needs a quorum.
   */
  async readPast(options: CallOptions, command: StoreCommandOf<"rangeAt">): Promise<StoreResult> {
    const asked = { ...options, consistency: "linearizable" } as const;
    const submit = { ...asked, crowdedOut, immutable: command.revision > 0 };
    const result = readResult(await this.service.ask(encodeStoreCommand(command), submit));
    if (result.type === "pageAt") return result;
    return this.read(
      asked,
      () => command,
      (again) => again,
    );
  }

  /** Orders an idempotent command. It can always be sent again, so its outcome is never unknown. */
  repeat<C extends StoreCommand, R>(
    options: CallOptions,
    command: () => C,
    decode: (result: StoreResult, command: C) => R,
  ): Promise<R> {
    return this.read({ ...options, consistency: "linearizable", ordered: true }, command, decode);
  }
}
