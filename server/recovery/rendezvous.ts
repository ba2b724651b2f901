/**
 * Asks all members for a checkpoint at one instance, so that W equal roots confirm it before any entry is loaded
 * (protocol section 6, "A common checkpoint"). The instance is a little ahead of the cluster, or its last if it is
 * idle.
 *
 * Invariants
 * 1. It affects only speed. Whatever the members answer, the checkpoint is confirmed like any other.
 * 2. The instance never rises, and falls to the decided one when the cluster stops. So it is reached without any vote
 *    of the asker.
 * 3. f members cannot prolong the wait beyond about twice the time that a correct member needs for its checkpoint.
 */
import type { ImageHeader } from "../../protocol/ordering/image.ts";
import type { View } from "../../protocol/ordering/view.ts";

/** The request must reach every member before the instance does, so the lead is a multiple of one sample's progress. */
const LEAD_TIMES = 3;
const GRACE_US_MIN = 1_000_000;
const ROOTS_US_MIN = 100_000;

export class Rendezvous {
  /** The instance to ask for; 0 until the cluster's pace is known. */
  instance = 0;
  readonly #view: View;
  readonly #sampleUs: number;
  #startedUs: number | null = null;
  #sample: { readonly atUs: number; readonly decided: number } | null = null;
  #endsUs = Number.POSITIVE_INFINITY;

  /** Within `sampleUs`, the asker must get a new offer from each member. */
  constructor(view: View, sampleUs: number) {
    this.#view = view;
    this.#sampleUs = sampleUs;
  }

  /** f members must be unable to raise `decided`. */
  observe({ nowUs, decided }: { readonly nowUs: number; readonly decided: number }): void {
    this.#startedUs ??= nowUs;
    const before = this.#sample;
    // Without new offers since the last sample, a busy cluster would look idle.
    if (before && nowUs - before.atUs < this.#sampleUs) return;
    this.#sample = { atUs: nowUs, decided };
    // Once the instance is decided, some members may already have begun their checkpoints.
    if (!before || (this.instance > 0 && this.instance <= before.decided)) return;
    const ahead = decided + LEAD_TIMES * Math.max(0, decided - before.decided);
    this.instance = Math.min(ahead, this.instance || ahead);
  }

  /** True if the members' checkpoints, should they not agree by now, are not worth more waiting. */
  isOver(nowUs: number, offers: readonly { readonly checkpoints: readonly ImageHeader[] }[]): boolean {
    if (this.instance === 0) return false;
    const done = offers.filter(({ checkpoints }) => checkpoints.some(({ instance }) => instance >= this.instance));
    // Fewer than W members might all be faulty, and must not be able to start the countdown.
    if (done.length < this.#view.weakQuorum) return nowUs >= this.#endsUs;
    const graceUs = Math.max(GRACE_US_MIN, nowUs - (this.#startedUs ?? nowUs));
    this.#endsUs = Math.min(this.#endsUs, nowUs + graceUs);
    // The roots that make a checkpoint common are verified a moment after their offer.
    if (done.length === offers.length)
      this.#endsUs = Math.min(this.#endsUs, nowUs + Math.max(ROOTS_US_MIN, this.#sampleUs));
    return nowUs >= this.#endsUs;
  }
}
