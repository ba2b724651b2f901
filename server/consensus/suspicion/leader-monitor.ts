/**
 * Detects a leader that orders everything, but late (protocol section 5, "Slow leader"). Unlike throughput, the wait of
 * requests for a proposal does not depend on the load. A leader is slow if its median delay exceeds T/4 and four times
 * the median of the last few leaders, which one slow leader or odd client cannot move for long.
 */
import { lowerMedian } from "../state/median.ts";

const WINDOW = 8;
const SHARE_OF_TIMEOUT = 1 / 4;
const TIMES_SUSTAINED = 4;
const LEADERS_REMEMBERED = 5;

export class LeaderMonitor {
  readonly #baseUs: number;
  #delays: number[] = [];
  /** The median delays of earlier leaders. */
  #sustained: number[] = [];

  constructor(requestTimeoutMs: number) {
    this.#baseUs = requestTimeoutMs * 1000;
  }

  /** `delayUs` is how much earlier the leader could have proposed. */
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

  leaderChanged(): void {
    const median = this.#median;
    if (median !== null) this.#sustained = [...this.#sustained, median].slice(-LEADERS_REMEMBERED);
    this.#delays = [];
  }

  get #median(): number | null {
    return this.#delays.length < WINDOW ? null : lowerMedian(this.#delays);
  }
}
