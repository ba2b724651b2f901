/**
 * Decides when the client sends a request again, and how many requests may be in flight (protocol section 3). The pause before each
 * new attempt is twice as long as the one before, up to a limit, and a part of it is random. It is never shorter than the time that answers
 * usually take. Each BUSY halves the allowed number of requests in flight. This number grows slowly while requests are answered.
 */
import type { Clock } from "../base/ports.ts";

const START_MS = 200;
const CAP_MS = 5_000;
/** The latency of a request that was sent again is not known exactly. It counts as at most this many milliseconds. */
const RESENT_LATENCY_MS_MAX = 2 * START_MS;
/**
 * For every `BYTES_PER_MS` bytes of a request, the client waits one millisecond longer for the answer, because the replicas need time to
 * copy, hash and write the bytes.
 */
const BYTES_PER_MS = 1_024;
/** At most this many other bytes count besides those of the request, so that a lying replica cannot cause a long wait. */
export const ALLOWED_BYTES_MAX = 1024 * 1024;
const BYTES_MISSING_MS_MIN = 50;
const PAUSE_START_MS = 50;
/** The greatest number of requests in flight, for each kind of request. Further commands wait, and are then sent together. */
const WINDOW_MAX = 64;

/** Returns the time that the replicas may need for this many bytes besides those of the request itself. It is at most about a second. */
export function allowanceMs(bytes: number): number {
  return Math.floor(Math.min(bytes, ALLOWED_BYTES_MAX) / BYTES_PER_MS);
}

export class RetryPolicy {
  readonly #clock: Clock;
  /** The smoothed time from sending a request until a quorum has answered it. */
  #latencyMs = 0;
  #pauses = 0;
  #pausedUntil = 0;
  #window = WINDOW_MAX;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the delay before the next resend of a request that has this many bytes and was sent `attempts` times. Under load, answers may
   * take longer than 200 ms, so the delay grows with the latency.
   */
  resendDelayMs(attempts: number, bytes: number): number {
    const start = Math.max(START_MS, 3 * this.#latencyMs) + Math.floor(bytes / BYTES_PER_MS);
    const delay = Math.min(CAP_MS, start * 2 ** Math.min(attempts - 1, 16));
    return delay * (0.75 + this.#clock.random() / 2);
  }

  /** After a quorum has answered, the client waits this long for the full result from the replica that was asked for it. */
  get bytesMissingDelayMs(): number {
    return Math.max(BYTES_MISSING_MS_MIN, this.#latencyMs);
  }

  /** The maximum number of requests in flight at the moment. */
  get window(): number {
    return this.#window;
  }

  /**
   * Call this when a request got its answer. Each answer slightly raises the number of requests that may be in flight. Also, the next pause
   * after BUSY is short again.
   *
   * `latencyMs` is the time since the request was sent for the first time. It counts even if the request was sent again (`resent`).
   * Otherwise the client could not learn that all answers take long, and would send every request twice.
   */
  answered(latencyMs: number | null, resent = false): void {
    this.#pauses = 0;
    this.#window = Math.min(WINDOW_MAX, this.#window + 1 / this.#window);
    if (latencyMs === null) return;
    const counted = resent ? Math.min(latencyMs, RESENT_LATENCY_MS_MAX) : latencyMs;
    if (resent && counted < this.#latencyMs) return;
    this.#latencyMs = this.#latencyMs === 0 ? counted : this.#latencyMs * 0.875 + counted * 0.125;
  }

  /**
   * Call this instead of `answered` if the leader alone has answered. Such an answer can only shorten the wait before a resend, and only if
   * it was much quicker than usual.
   */
  answeredAlone(latencyMs: number): void {
    this.answered(2 * latencyMs < this.#latencyMs ? 2 * latencyMs : null);
  }

  /** Call this when a weak quorum is busy. Starts a pause, and halves the number of requests that may be in flight. */
  busy(now: number): number {
    if (!this.paused(now)) this.#window = Math.max(1, this.#window / 2);
    return this.pause(now);
  }

  /**
   * Starts a pause, because a weak quorum is busy or a quorum did not answer. Nothing new is sent until the returned time. The length of
   * the pause is random.
   */
  pause(now: number): number {
    if (now < this.#pausedUntil) return this.#pausedUntil;
    const ceiling = Math.min(CAP_MS, PAUSE_START_MS * 2 ** Math.min(this.#pauses, 16));
    this.#pauses++;
    this.#pausedUntil = now + this.#clock.random() * ceiling;
    return this.#pausedUntil;
  }

  paused(now: number): boolean {
    return now < this.#pausedUntil;
  }
}
