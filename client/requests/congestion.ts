/**
 * Congestion control of a session (protocol section 3, "Bytes in flight"). Commands that exceed a window wait in the client, where they
 * cost nothing.
 * - The window of requests is halved by BUSY, and grows by one for each window of answers. BUSY also starts a pause, with exponential backoff.
 * - The window of bytes follows the latency, to avoid BUSY, after which large requests would go to all replicas and make them
 *   even slower. It never falls below `BYTES_MIN`, so it never delays a client that sends little.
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
/** An answer is slow if it takes this much longer than the quickest recent one. */
const QUEUED_MS_MAX = 250;
/** Any answer that takes longer is slow too. Replicas answer BUSY after one second. */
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

  /** The window of requests. Not always a whole number. */
  get requests(): number {
    return this.#requests;
  }

  /** No further write is sent while at least this many bytes are in flight. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The size limit of one request. Two requests fit into the window, so one can travel while the other is ordered. */
  get requestBytes(): number {
    return Math.min(REQUEST_BYTES_MAX, this.#bytes / 2);
  }

  answered(): void {
    this.#pauses = 0;
    this.#requests = Math.min(REQUESTS_MAX, this.#requests + 1 / this.#requests);
  }

  /**
   * Called when an ordered request of `bytes` is answered; `inFlight` still includes it. Slow answers halve the window within one round
   * trip. Fast ones grow it by half, as long as the client uses the window.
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
