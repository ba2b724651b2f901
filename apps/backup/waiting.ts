/** The waits of a save, on a clock that the simulator can replace. */
import type { Clock } from "../../client/base/ports.ts";

export type SaveClock = Pick<Clock, "monotonicMs" | "after">;

/** Resolves after `ms`, or earlier when `event` does. */
export function waitFor(clock: SaveClock, ms: number, event?: Promise<unknown>): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, resolve);
    event?.finally(() => timer.cancel()).then(() => resolve(), reject);
  });
}

/** Says when to repeat something that costs: first after `firstMs`, and then after pauses that double. */
export class Repeat {
  readonly #pauseMsMax: number;
  #dueMs: number;

  constructor({ firstMs, pauseMsMax }: { readonly firstMs: number; readonly pauseMsMax: number }) {
    this.#dueMs = firstMs;
    this.#pauseMsMax = pauseMsMax;
  }

  /** `elapsedMs` counts from 0. */
  isDue(elapsedMs: number): boolean {
    if (elapsedMs < this.#dueMs) return false;
    this.#dueMs = elapsedMs + Math.min(elapsedMs, this.#pauseMsMax);
    return true;
  }
}
