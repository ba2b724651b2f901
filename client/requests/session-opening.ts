/**
 * Keeps the number of a client's session (protocol section 3, "Sessions"). The number is derived from a clock. If the clock is
 * wrong, or if the client has had many sessions, the replicas may refuse it, and the client begins another session.
 */
import type { Clock } from "../base/ports.ts";
import type { SessionNumbers } from "./session-numbers.ts";

/**
 * If a session number differs from the cluster's time by this much (40 min), the client begins another session. Replicas accept numbers
 * that are up to an hour ahead of the cluster's time.
 */
const OFF_MS_MAX = 40 * 60_000;

export class SessionOpening {
  /**
   * True if the client must replace this session with a new one. The new session begins as soon as all requests of this session are
   * finished.
   */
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

  /** The number of the session that is in use. */
  get number(): number {
    return this.#number;
  }

  /**
   * Begins another session. If the old session has expired, `watermark` is the highest number of the sessions that the replicas have
   * removed. Otherwise it is 0. A number above the watermark is always valid, even if it differs much from the clock.
   */
  begin(watermark: number, clockCorrectionMs: number): void {
    this.#number = this.#numbers.next(this.#clock, watermark, clockCorrectionMs);
    this.#placed = watermark > 0;
    this.mustEnd = false;
  }

  /**
   * Returns true when the session's number is far from the cluster's time, because the clock was wrong. Call this once for each session,
   * before anything is sent in it. Replicas refuse a session whose number is far ahead of their time, and may treat a session with an old
   * number as expired.
   */
  isMisplaced(cluster: { readonly clockCorrectionMs: number }): boolean {
    if (this.#placed) return false;
    this.#placed = true;
    return Math.abs(this.#number / 1_000 - this.#clock.wallMs() - cluster.clockCorrectionMs) >= OFF_MS_MAX;
  }

  /** Call this when the replicas refuse the session because its number is too far ahead of the cluster's time. */
  refusedAsAhead(): void {
    this.mustEnd = true;
    this.#numbers.refusedAsAhead();
  }
}
