/**
 * Describes how much of the missing log this replica has fetched (protocol section 6, "Small gap"), while W members claim to be far
 * ahead of this replica.
 */
import type { ReplicaId } from "../../protocol/ordering/view.ts";

export interface LogProgress {
  /**
   * The members that this replica has asked for batches, or whose batches have arrived but are not decided here yet. In ascending order.
   */
  readonly sources: readonly ReplicaId[];
  /** The last instance that this replica has decided. */
  readonly instance: number;
  /** The instance at which catching up began. */
  readonly from: number;
  /** The instance that W members claim to have reached. */
  readonly to: number;
  /** The size in bytes of the batches that this replica has got from the logs of others since `sinceUs`. */
  readonly bytes: number;
  readonly sinceUs: number;
  /** The estimated time until no instance is missing; null while the gap does not become smaller. */
  readonly secondsLeft: number | null;
}

const WINDOW_US = 5_000_000;

interface Sample {
  readonly atUs: number;
  readonly gap: number;
}

/**
 * Describes catching up while many instances are missing: where and when it began, how many bytes of log this replica has got since then,
 * and how fast the number of missing instances becomes smaller.
 */
export interface Course {
  readonly from: number;
  readonly sinceUs: number;
  bytes: number;
  readonly pace: GapPace;
}

/**
 * Measures how fast the gap, which is the number of missing instances, becomes smaller. It is not enough to count the instances that this
 * replica gets, because the others decide new instances meanwhile. Only the last 5 to 10 seconds count, because instances differ in size.
 */
export class GapPace {
  #older: Sample | null = null;
  #newer: Sample | null = null;

  sample(atUs: number, gap: number): void {
    if (this.#newer && atUs - this.#newer.atUs < WINDOW_US) return;
    this.#older = this.#newer;
    this.#newer = { atUs, gap };
  }

  secondsLeft(nowUs: number, gap: number): number | null {
    const since = this.#older ?? this.#newer;
    const closed = since ? since.gap - gap : 0;
    return since && closed > 0 ? Math.ceil((gap * (nowUs - since.atUs)) / closed / 1_000_000) : null;
  }
}
