/** The progress of catching up (protocol section 6, "Small gap"), while W members claim to be far ahead. */
import type { ReplicaId } from "../../protocol/ordering/view.ts";

export interface LogProgress {
  /** The members that are being asked, or whose batches wait to be learned. Ascending. */
  readonly sources: readonly ReplicaId[];
  readonly instance: number;
  /** The instance at which catching up began. */
  readonly from: number;
  /** The instance that W members claim to have reached. */
  readonly to: number;
  /** Bytes of batches learned since `sinceUs`. */
  readonly bytes: number;
  readonly sinceUs: number;
  /** An estimate; null while the gap does not shrink. */
  readonly secondsLeft: number | null;
}

const WINDOW_US = 5_000_000;

interface Sample {
  readonly atUs: number;
  readonly gap: number;
}

export interface CatchUpRun {
  readonly from: number;
  /** The instance that W members had decided when catch-up began. */
  readonly to: number;
  readonly sinceUs: number;
  bytes: number;
  readonly pace: GapPace;
}

/** Measures how fast the gap shrinks, net of new decisions, over the last 5 to 10 seconds. */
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
