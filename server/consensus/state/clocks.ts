/**
 * Members exchange clock readings, and a member whose clock is far from the median uses the median (protocol section 4,
 * "Clocks").
 *
 * Invariant: with at most f faulty members or clocks, the time in use is within the tolerance of correct clocks.
 */

import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";
import { lowerMedian } from "./median.ts";

const TELL_US = 1_000_000;
const SILENCE_US_MAX = 10_000_000;
/** Readings kept per member. The one with the latest time is used, because network delay makes a clock seem behind. */
const READINGS_MAX = 4;
/** How long a correction is cached, unless the wall clock jumps. */
const COMPUTED_US = 250_000;
const JUMP_MS_MIN = 100;

export interface ClockOptions {
  readonly view: Pick<View, "witnesses">;
  readonly toleranceMs: number;
}

interface Reading {
  /** The member's clock when the local monotonic clock was 0. */
  readonly baseMs: number;
  readonly atUs: number;
}

export class Clocks {
  readonly #options: ClockOptions;
  readonly #readings = new Map<ReplicaId, readonly Reading[]>();
  #toldUs = Number.NEGATIVE_INFINITY;
  #corrected = { ms: 0, ownMs: 0, untilUs: Number.NEGATIVE_INFINITY };

  constructor(options: ClockOptions) {
    this.#options = options;
  }

  heard(replica: ReplicaId, wallMs: number, nowUs: number): void {
    const reading = { baseMs: wallMs - nowUs / 1_000, atUs: nowUs };
    this.#readings.set(replica, [...(this.#readings.get(replica) ?? []), reading].slice(-READINGS_MAX));
    this.#corrected.untilUs = nowUs;
  }

  isDue(nowUs: number): boolean {
    if (nowUs - this.#toldUs < TELL_US) return false;
    this.#toldUs = nowUs;
    return true;
  }

  /** 0 if the clock is near the median, or if too few clocks are known. */
  correctionMs(wallMs: number, nowUs: number): number {
    const ownMs = wallMs - nowUs / 1_000;
    const { ms, untilUs } = this.#corrected;
    if (nowUs < untilUs && Math.abs(ownMs - this.#corrected.ownMs) < JUMP_MS_MIN) return ms;
    this.#corrected = { ms: this.#compute(ownMs, nowUs), ownMs, untilUs: nowUs + COMPUTED_US };
    return this.#corrected.ms;
  }

  /** Whether enough clocks are known to correct this one, and at least `others` of other members. */
  isCompared(nowUs: number, others: number): boolean {
    return this.#differences(0, nowUs).length >= Math.max(this.#options.view.witnesses, 1 + others);
  }

  #differences(ownMs: number, nowUs: number): number[] {
    const differences = [0];
    for (const readings of this.#readings.values()) {
      const recent = readings.filter(({ atUs }) => nowUs - atUs <= SILENCE_US_MAX).map(({ baseMs }) => baseMs);
      if (recent.length > 0) differences.push(Math.max(...recent) - ownMs);
    }
    return differences;
  }

  #compute(ownMs: number, nowUs: number): number {
    const differences = this.#differences(ownMs, nowUs);
    if (differences.length < this.#options.view.witnesses) return 0;
    // The lower median, so that all members choose the same value even if half of the clocks differ.
    const median = lowerMedian(differences) ?? 0;
    return Math.abs(median) <= this.#options.toleranceMs ? 0 : Math.round(median);
  }
}
