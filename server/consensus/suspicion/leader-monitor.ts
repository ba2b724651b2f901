/**
 * Detects a leader that orders all requests, but late (protocol section 5, "Slow leader"). It measures how long requests wait
 * before the leader proposes them. Unlike the throughput, this time does not depend on the load. A leader is slow if the median of its last
 * delays is longer than a quarter of T, and longer than four times the usual delay of earlier leaders. This usual delay is the median over
 * the last few leaders. So one slow leader, or a client that sends its requests to the leader last, does not influence it for long.
 */
import { lowerMedian } from "../state/median.ts";

const WINDOW = 8;
const SHARE_OF_TIMEOUT = 1 / 4;
const TIMES_SUSTAINED = 4;
const LEADERS_REMEMBERED = 5;

export class LeaderMonitor {
  readonly #baseUs: number;
  #delays: number[] = [];
  /** The median delay of each of the last few leaders before the present one. */
  #sustained: number[] = [];

  constructor(requestTimeoutMs: number) {
    this.#baseUs = requestTimeoutMs * 1000;
  }

  /**
   * Call this when the leader proposed a batch. `delayUs` is how much earlier the leader could have proposed it. Requests waited during
   * this whole delay.
   */
  proposed(delayUs: number): void {
    this.#delays.push(delayUs);
    if (this.#delays.length > WINDOW) this.#delays.shift();
  }

  get slow(): boolean {
    const median = this.#median;
    if (median === null) return false;
    const sustainedUs = lowerMedian(this.#sustained) ?? 0;
    return median > Math.max(this.#baseUs * SHARE_OF_TIMEOUT, TIMES_SUSTAINED * sustainedUs);
  }

  /**
   * Call this when another leader begins to lead. The delays of the old leader then become a part of the usual delay, and the new leader is
   * compared with this usual delay.
   */
  leaderChanged(): void {
    const median = this.#median;
    if (median !== null) this.#sustained = [...this.#sustained, median].slice(-LEADERS_REMEMBERED);
    this.#delays = [];
  }

  /** The median of the last delays; null until there are `WINDOW` of them. */
  get #median(): number | null {
    return this.#delays.length < WINDOW ? null : lowerMedian(this.#delays);
  }
}
