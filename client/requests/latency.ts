/**
 * Estimates response latency for resends, routing and congestion control (protocol section 3, "Retries").
 * Invariant: only a *sample*, a request sent to all replicas from the start, raises `usualMs`. So a single replica
 * cannot inflate the client's waits.
 */
import { BANDWIDTH_MBIT_MIN } from "../../protocol/ordering/progress.ts";

/** Caps the latency recorded for a resent request, since the reply may belong to either attempt. */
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

  /** The lowest recent latency on any route, taken as the latency without queueing. */
  get quickestMs(): number {
    return this.#quickestMs;
  }

  waitMs(leastMs: number): number {
    return Math.max(leastMs, 3 * this.#usualMs);
  }

  heard(latencyMs: number): void {
    const quickestMs = Math.min(this.#quickestMs, latencyMs);
    this.#quickestMs = quickestMs + (latencyMs - quickestMs) / QUICKEST_KEPT;
  }

  /**
   * Records a broadcast request's latency. Resent ones count too, or a client of a slow cluster would keep sending
   * everything twice.
   */
  sampled(latencyMs: number, resent = false): void {
    const counted = resent ? Math.min(latencyMs, RESENT_MS_MAX) : latencyMs;
    if (resent && counted < this.#usualMs) return;
    this.#usualMs = this.#usualMs === 0 ? counted : this.#usualMs + (counted - this.#usualMs) * this.#gain;
  }

  /** Records a request that was not broadcast. It can only lower the estimate, and only if it was much faster. */
  undercut(latencyMs: number): void {
    if (2 * latencyMs < this.#usualMs) this.sampled(2 * latencyMs);
  }

  /** Raises the estimate when a sample has been unanswered for this long. */
  atLeast(latencyMs: number): void {
    this.#usualMs = Math.max(this.#usualMs, latencyMs);
  }
}
