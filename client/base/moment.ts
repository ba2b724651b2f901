/** A point in time on both clocks, because the monotonic one may stand still while the machine is suspended. */
import type { Clock } from "./ports.ts";

export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function readMoment(clock: Pick<Clock, "monotonicMs" | "wallMs">): Moment {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/** By the clock that has advanced further. */
export function msBetween(earlier: Moment, later: Moment): number {
  return Math.max(later.monotonicMs - earlier.monotonicMs, later.wallMs - earlier.wallMs);
}
