/**
 * Chooses and keeps the number of a session (protocol section 3, "Sessions"): microseconds since 1970 with ten random
 * low bits, a safe integer until the year 2255. Replicas accept a new session only above the *watermark*, the highest
 * number of the client's sessions that they have evicted, and at most an hour ahead of the cluster's time. After a
 * refusal the client begins another session.
 */
import type { Clock } from "../base/ports.ts";

const LOW = 1_024;
/**
 * The random distance from the watermark (67 s). Without it, two processes with one identity and slow clocks could
 * choose the same number, and mistake each other's requests for their own.
 */
const ABOVE_FLOOR = 2 ** 26;
/** Numbers keep rising as long as they stay within 20 min ahead of the clock. */
const AHEAD_MAX = 20 * 60_000_000;

/** Creates the session numbers of a process. Only simulators need their own, which they pass to every connection. */
export class SessionNumbers {
  #last = 0;

  /** @internal `floor` is the watermark, or 0. `correctionMs` corrects a wrong clock. */
  next(clock: Clock, floor = 0, correctionMs = 0): number {
    const nowMs = clock.wallMs() + correctionMs;
    const micros = Math.floor((nowMs * 1_000) / LOW) * LOW + Math.floor(clock.random() * LOW);
    const least = floor === 0 ? 0 : floor + 1 + Math.floor(clock.random() * ABOVE_FLOOR);
    const above = this.#last - micros < AHEAD_MAX ? this.#last + 1 : 0;
    this.#last = Math.max(micros, above, least);
    return this.#last;
  }

  /**
   * @internal The next number follows the clock, even if it is lower than the last. A cluster that has `maxClients`
   * clients accepts only numbers that are a short time ahead.
   */
  refusedAsAhead(): void {
    this.#last = 0;
  }
}

/** A session that is this far from the cluster's time is replaced. */
const OFF_MS_MAX = 40 * 60_000;

export class SessionOpening {
  /** If true, a new session begins as soon as all requests of this one are finished. */
  mustEnd = false;
  readonly #clock: Clock;
  readonly #numbers: SessionNumbers;
  #number: number;
  #placed = false;

  constructor(clock: Clock, numbers: SessionNumbers) {
    this.#clock = clock;
    this.#numbers = numbers;
    this.#number = numbers.next(clock);
  }

  get number(): number {
    return this.#number;
  }

  /**
   * `watermark` is 0 unless the old session has expired. A number above it is valid however much it differs from the
   * clock.
   */
  begin(watermark: number, clockCorrectionMs: number): void {
    this.#number = this.#numbers.next(this.#clock, watermark, clockCorrectionMs);
    this.#placed = watermark > 0;
    this.mustEnd = false;
  }

  /**
   * Whether a wrong clock has put the number far from the cluster's time, where replicas may refuse it or treat it as expired. Checked only
   * once per session, before anything is sent.
   */
  isMisplaced(cluster: { readonly clockCorrectionMs: number }): boolean {
    if (this.#placed) return false;
    this.#placed = true;
    return Math.abs(this.#number / 1_000 - this.#clock.wallMs() - cluster.clockCorrectionMs) >= OFF_MS_MAX;
  }

  refusedAsAhead(): void {
    this.mustEnd = true;
    this.#numbers.refusedAsAhead();
  }
}
