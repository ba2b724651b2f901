/**
 * Detects a leader that orders everything, but late (protocol section 5, "Slow leader"). It measures how long requests
 * wait for a proposal, which is independent of load. A leader is slow if its median delay exceeds both T/4 and four
 * times the median of recent leaders.
 */
import { TIMES_T } from "../deadlines/timing.ts";
import { lowerMedian } from "../state/median.ts";

const WINDOW = 8;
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
    this.#delays = [...this.#delays, delayUs].slice(-WINDOW);
  }

  get slow(): boolean {
    const median = this.#median;
    if (median === null) return false;
    // If earlier leaders were about as slow, another leader change would not help.
    const sustainedUs = lowerMedian(this.#sustained) ?? 0;
    return median > Math.max(this.#baseUs * TIMES_T.slowLeader, TIMES_SUSTAINED * sustainedUs);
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
