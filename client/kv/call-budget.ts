/** The `timeoutMs` of one call of `Kv.update` or `Kv.transact`, and where that time went. */

import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { CallOptions } from "../base/kv-types.ts";
import type { Clock } from "../base/ports.ts";

/** With less time than this many of its fastest writes, a call would probably end during the next. */
const WRITE_MARGIN = 1.5;

export class CallBudget {
  /** The attempts that wrote nothing because of other clients, and the pauses after them. */
  conflicts = 0;
  pausedMs = 0;
  readonly clock: Clock;
  readonly signal: AbortSignal | undefined;
  readonly #timeoutMs: number | undefined;
  readonly #contended: string;
  readonly #begunAt: number;
  #pending = 0;
  /** The time during which at least one request was pending, and the start of the latest such period. */
  #waitedMs = 0;
  #waitingSince = 0;
  #writes = 0;
  #fastestWriteMs = Number.POSITIVE_INFINITY;

  /** `contended` names the keys in the error. */
  constructor(clock: Clock, { timeoutMs, signal }: CallOptions, contended: string) {
    this.clock = clock;
    this.signal = signal;
    this.#timeoutMs = timeoutMs;
    this.#contended = contended;
    this.#begunAt = clock.monotonicMs();
  }

  get leftMs(): number {
    return Math.max(0, this.#begunAt + (this.#timeoutMs ?? Number.POSITIVE_INFINITY) - this.clock.monotonicMs());
  }

  /**
   * False if a write would have too little time, and so could only end with an unknown outcome. One lost write says
   * nothing about the next, because it may have stalled.
   */
  get allowsWrite(): boolean {
    return this.leftMs > (this.#writes < 2 ? 0 : WRITE_MARGIN * this.#fastestWriteMs);
  }

  /** The options for a request. Without a `timeoutMs`, the connection's timeout applies to each. */
  get rest(): CallOptions {
    const { signal } = this;
    return this.#timeoutMs === undefined ? { signal } : { signal, timeoutMs: this.leftMs };
  }

  /** Counts the request's time as the cluster's. */
  async waitFor<R>(request: Promise<R>): Promise<R> {
    const askedAt = this.clock.monotonicMs();
    if (this.#pending++ === 0) this.#waitingSince = askedAt;
    const ended = (): void => {
      if (--this.#pending === 0) this.#waitedMs += this.clock.monotonicMs() - this.#waitingSince;
    };
    try {
      return await request.finally(ended);
    } catch (error) {
      // The request's own error blames the cluster, even if the call left it hardly any time.
      const hadLittleTime = 2 * (askedAt - this.#begunAt) > (this.#timeoutMs ?? Number.POSITIVE_INFINITY);
      throw hadLittleTime && hasCode(error, "TIMEOUT") ? this.timedOut(error.detail) : error;
    }
  }

  async waitForWrite<R>(request: Promise<R>): Promise<R> {
    const askedAt = this.clock.monotonicMs();
    const result = await this.waitFor(request);
    this.#writes++;
    this.#fastestWriteMs = Math.min(this.#fastestWriteMs, this.clock.monotonicMs() - askedAt);
    return result;
  }

  /** The error of a call whose time is up, and which has written nothing. */
  timedOut(detail: QuorateError["detail"]): QuorateError {
    const nowMs = this.clock.monotonicMs();
    const waitedMs = this.#waitedMs + (this.#pending > 0 ? nowMs - this.#waitingSince : 0);
    const shares = [
      { ms: nowMs - this.#begunAt - waitedMs - this.pausedMs, what: "in the function" },
      { ms: waitedMs, what: "waiting for the cluster" },
      { ms: this.pausedMs, what: "in pauses between attempts" },
    ]
      .filter(({ ms }) => ms >= 0.5)
      .sort((a, b) => b.ms - a.ms)
      .map(({ ms, what }) => `${Math.round(ms)} ms ${what}`);
    const attempts = this.conflicts === 1 ? "1 attempt" : `${this.conflicts} attempts`;
    const clauses = [
      `timeoutMs of ${this.#timeoutMs} ran out${shares.length > 0 ? ` after ${shares.join(", ")}` : ""}`,
      ...(this.conflicts > 0 ? [`other clients changed ${this.#contended} during ${attempts}`] : []),
      "nothing was written",
    ];
    return new QuorateError("TIMEOUT", clauses.join("; "), detail);
  }
}
