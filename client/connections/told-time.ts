/**
 * The cluster's time as one gateway told it in HELLO, continued on the monotonic clock (protocol section 3, "Client
 * clocks"). While the cluster's time is ahead of the replicas' clocks it runs slowly, so such a reading goes stale.
 */
import type { Clock } from "../base/ports.ts";

/** Clock offsets up to this size are not corrected. */
export const CLOCK_TOLERANCE_MS = 5_000;

/** In this time a lead shrinks by more than the tolerance, even under a faulty leader. */
export const TOLD_TIME_AGE_MS = 30_000;

/** An offset that stays is a wrong local clock, or wrong clocks of the replicas, which may yet be corrected. */
const STEADY_AGE_MS = 10 * 60_000;

export class ToldTime {
  readonly #clock: Pick<Clock, "monotonicMs" | "wallMs">;
  #baseMs: number | null = null;
  #readAtMs = 0;
  /** The last two readings were far apart and agree, so the cluster's time runs at real speed. */
  #isSteady = false;

  constructor(clock: Pick<Clock, "monotonicMs" | "wallMs">) {
    this.#clock = clock;
  }

  /** The cluster's time minus the monotonic clock; null before the first reading. */
  get baseMs(): number | null {
    return this.#baseMs;
  }

  get ageMs(): number {
    return this.#clock.monotonicMs() - this.#readAtMs;
  }

  /** The age at which the reading is due again. One that agrees with the local clock corrects nothing, and stays. */
  get ageMsMax(): number {
    const offsetMs = this.#baseMs === null ? 0 : this.#baseMs + this.#clock.monotonicMs() - this.#clock.wallMs();
    if (Math.abs(offsetMs) <= CLOCK_TOLERANCE_MS) return Number.POSITIVE_INFINITY;
    return this.#isSteady ? STEADY_AGE_MS : TOLD_TIME_AGE_MS;
  }

  take(baseMs: number | null): void {
    const agrees = baseMs !== null && this.#baseMs !== null && Math.abs(baseMs - this.#baseMs) <= CLOCK_TOLERANCE_MS;
    this.#isSteady = agrees && this.ageMs >= TOLD_TIME_AGE_MS;
    this.#baseMs = baseMs;
    this.#readAtMs = this.#clock.monotonicMs();
  }
}
