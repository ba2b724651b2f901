/**
 * Congestion control of a session (protocol section 3, "Bytes in flight"). Commands beyond a window wait in the client.
 * - The request window halves on BUSY, and grows by one per window of answers. BUSY also starts a pause, with
 *   exponential backoff.
 * - The byte window follows the latency. This avoids BUSY, which would send large requests to all replicas and slow
 *   them further. It never falls below `BYTES_MIN`, so light traffic is not delayed.
 */
import type { Clock } from "../base/ports.ts";
import type { Latency } from "./latency.ts";

/** The maximum number of requests in flight, per kind. */
const REQUESTS_MAX = 64;
const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 5_000;

const KIB = 1_024;
const BYTES_MIN = 256 * KIB;
export const IN_FLIGHT_BYTES_MAX = 16 * KIB * KIB;
const REQUEST_BYTES_MAX = KIB * KIB;
/** An answer is slow if it takes this much longer than the fastest recent one. */
const QUEUED_MS_MAX = 250;
/** Any answer above this latency is slow. Replicas answer BUSY after one second. */
const SLOW_MS = 750;

export class Congestion {
  readonly #clock: Clock;
  readonly #latency: Pick<Latency, "quickestMs">;
  #requests = REQUESTS_MAX;
  #bytes = BYTES_MIN;
  #pauses = 0;
  #pausedUntil = 0;

  constructor(clock: Clock, latency: Pick<Latency, "quickestMs">) {
    this.#clock = clock;
    this.#latency = latency;
  }

  /** The request window; may be fractional. */
  get requests(): number {
    return this.#requests;
  }

  /** The byte window for writes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The size limit of a request: half the window, so that one can be sent while another is ordered. */
  get requestBytes(): number {
    return Math.min(REQUEST_BYTES_MAX, this.#bytes / 2);
  }

  answered(): void {
    this.#pauses = 0;
    this.#requests = Math.min(REQUESTS_MAX, this.#requests + 1 / this.#requests);
  }

  /**
   * Adjusts the byte window after an ordered request of `bytes`, which `inFlight` still includes. Per round trip, slow
   * answers halve the window, and fast ones grow it by half if it is in use.
   */
  carried({ latencyMs, bytes, inFlight }: { latencyMs: number; bytes: number; inFlight: number }): void {
    const slow = latencyMs > Math.min(this.#latency.quickestMs + QUEUED_MS_MAX, SLOW_MS);
    if (slow) this.#bytes = Math.max(BYTES_MIN, this.#bytes - bytes / 2);
    else if (2 * inFlight > this.#bytes) this.#bytes = Math.min(IN_FLIGHT_BYTES_MAX, this.#bytes + bytes / 2);
  }

  /** Called when a weak quorum is busy. Halves the window once for each pause, and returns the end of the pause. */
  busy(now: number): number {
    if (!this.paused(now)) this.#requests = Math.max(1, this.#requests / 2);
    return this.pause(now);
  }

  /** Nothing new is sent until the returned time. */
  pause(now: number): number {
    if (now < this.#pausedUntil) return this.#pausedUntil;
    const ceiling = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** Math.min(this.#pauses, 16));
    this.#pauses++;
    this.#pausedUntil = now + this.#clock.random() * ceiling;
    return this.#pausedUntil;
  }

  paused(now: number): boolean {
    return now < this.#pausedUntil;
  }
}
