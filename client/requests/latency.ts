/**
 * Estimates response latency (protocol section 3, "Retries"). Resends, the choice of routes and the congestion window read this estimate.
 *
 * Invariant: only a *sample* raises `usualMs`. That is a request that was sent to all replicas from the start. So a replica that is asked
 * alone cannot make the client wait longer for it.
 */
import { BANDWIDTH_MBIT_MIN } from "../../protocol/ordering/progress.ts";

/** The latency of a request that was sent again is not known exactly. It counts as at most this. */
const RESENT_MS_MAX = 400;
/** The minimum latency decays over about this many answers, because the network may have become slower. */
const QUICKEST_KEPT = 1_024;

/** The time to send the bytes to the leader and from there to each follower, at the default minimum bandwidth. */
export function slowestMs(bytes: number, { n }: { readonly n: number }): number {
  return (n * bytes) / (BANDWIDTH_MBIT_MIN * 125);
}

export class Latency {
  readonly #gain: number;
  #usualMs = 0;
  #quickestMs = Number.POSITIVE_INFINITY;

  /** `gain` is the weight of a new sample in the moving average. */
  constructor(gain: number) {
    this.#gain = gain;
  }

  /** The moving average of the samples. 0 before the first one. */
  get usualMs(): number {
    return this.#usualMs;
  }

  /** The quickest recent answer on any route: the latency without queueing. */
  get quickestMs(): number {
    return this.#quickestMs;
  }

  /** How long to wait for an answer. */
  waitMs(leastMs: number): number {
    return Math.max(leastMs, 3 * this.#usualMs);
  }

  /** Counts an answer on any route towards `quickestMs`. */
  heard(latencyMs: number): void {
    const quickestMs = Math.min(this.#quickestMs, latencyMs);
    this.#quickestMs = quickestMs + (latencyMs - quickestMs) / QUICKEST_KEPT;
  }

  /** A `resent` sample must count, too. Otherwise the client could not learn that all answers take long, and would send everything twice. */
  sampled(latencyMs: number, resent = false): void {
    const counted = resent ? Math.min(latencyMs, RESENT_MS_MAX) : latencyMs;
    if (resent && counted < this.#usualMs) return;
    this.#usualMs = this.#usualMs === 0 ? counted : this.#usualMs + (counted - this.#usualMs) * this.#gain;
  }

  /** An answer that is not a sample can only lower the estimate, and only if it was much quicker. */
  undercut(latencyMs: number): void {
    if (2 * latencyMs < this.#usualMs) this.sampled(2 * latencyMs);
  }

  /** Raises the estimate when a sample has been unanswered for this long. */
  atLeast(latencyMs: number): void {
    this.#usualMs = Math.max(this.#usualMs, latencyMs);
  }
}
