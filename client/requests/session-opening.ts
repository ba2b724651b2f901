/**
 * Chooses and keeps the number of a session (protocol section 3, "Sessions"): microseconds since 1970 with ten random
 * low bits, a safe integer until the year 2255. Replicas accept a new session only above the *watermark*, the highest
 * number of the client's sessions that they have evicted, and at most an hour ahead of the cluster's time. After a
 * refusal the client begins another session.
 */
import type { Clock } from "../base/ports.ts";

const LOW = 1_024;
/**
 * Range of the random offset from the watermark (67 s). It keeps two processes with one identity and slow clocks from choosing the same session number.
 */
const ABOVE_FLOOR = 2 ** 26;
/** Session numbers only increase, unless the last one is this far (20 min) ahead of the clock. */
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

  /** @internal Lets the next number fall back to the clock. A cluster at `maxClients` rejects numbers that are far ahead. */
  refusedAsAhead(): void {
    this.#last = 0;
  }
}

/** A session that is this far from the cluster's time is replaced. */
const OFF_MS_MAX = 40 * 60_000;

export class SessionOpening {
  /** If true, a new session begins once all requests have finished. */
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

  /** `watermark` is 0 unless the old session expired. Any number above it is valid, regardless of the clock. */
  begin(watermark: number, clockCorrectionMs: number): void {
    this.#number = this.#numbers.next(this.#clock, watermark, clockCorrectionMs);
    this.#placed = watermark > 0;
    this.mustEnd = false;
  }

  /**
   * Whether a wrong clock has put the session number so far from the cluster's time that replicas may reject it. Checked once per session,
   * before the first request.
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
