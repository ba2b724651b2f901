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
