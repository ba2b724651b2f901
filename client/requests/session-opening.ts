/**
 * Session numbers (protocol section 3) are microseconds since 1970 with ten random low bits. Each number is higher than the last
 * one, unless the last one was too far ahead of the clock. Session numbers are safe integers until the year 2255. Replicas remember a
 * limited number of sessions for each client. The *watermark* is the highest number of the sessions that they have removed. They accept a
 * new session only if its number is above the watermark. If the clock is wrong, or if the client has had many sessions, the replicas may
 * refuse a number, and the client begins another session.
 */
import type { Clock } from "../base/ports.ts";

const LOW = 1_024;
/**
 * When a session has expired, the next number is above the watermark by a random amount, at most this much (67 s). Otherwise two processes
 * with the same identity and slow clocks could choose the same number. Each of them would then take the other's requests for its own.
 */
const ABOVE_FLOOR = 2 ** 26;
/**
 * A new number is higher than the last one, as long as it is then at most 20 min ahead of the clock. Replicas refuse a number that is an
 * hour ahead of the cluster's time.
 */
const AHEAD_MAX = 20 * 60_000_000;

/** Creates the session numbers of a process. Only simulators need their own object: they create one and give it to every connection. */
export class SessionNumbers {
  #last = 0;

  /**
   * @internal Returns the next number. It is higher than `floor` (the watermark, or 0). It is also higher than the last number, unless the
   *   last number is too far ahead of the clock. `correctionMs` is added to the clock, to correct a wrong clock.
   */
  next(clock: Clock, floor = 0, correctionMs = 0): number {
    const nowMs = clock.wallMs() + correctionMs;
    const micros = Math.floor((nowMs * 1_000) / LOW) * LOW + Math.floor(clock.random() * LOW);
    const least = floor === 0 ? 0 : floor + 1 + Math.floor(clock.random() * ABOVE_FLOOR);
    const above = this.#last - micros < AHEAD_MAX ? this.#last + 1 : 0;
    this.#last = Math.max(micros, above, least);
    return this.#last;
  }

  /**
   * @internal Call this when the replicas refuse the last number because it is too far ahead of the cluster's time. If the cluster already
   *   has `maxClients` clients, it accepts only numbers that are a short time ahead. After this call, the next number is taken from the
   *   clock, even if this number is lower than the last one.
   */
  refusedAsAhead(): void {
    this.#last = 0;
  }
}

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
