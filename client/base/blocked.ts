/** A timer that runs late shows that this program was blocked: by a long computation, a debugger, or a suspended machine. */
import type { Clock, Scheduled } from "./ports.ts";

const BLOCKED_MS_MIN = 250;
const GRACE_MS_MAX = 2_000;

/** How much time the cluster gets after a timer was this late. It could not get requests or deliver answers meanwhile. */
export function graceMs(lateMs: number): number {
  return lateMs < BLOCKED_MS_MIN ? 0 : Math.min(lateMs, GRACE_MS_MAX);
}

export function blockedText(lateMs: number): string {
  return `this program was suspended, or its event loop was blocked, for at least ${(lateMs / 1_000).toFixed(1)} s`;
}

/** Like `clock.after`, with one grace. */
export function afterAwake(clock: Clock, delayMs: number, run: () => void): Scheduled {
  const dueAt = clock.monotonicMs() + delayMs;
  let timer = clock.after(delayMs, () => {
    const moreMs = graceMs(clock.monotonicMs() - dueAt);
    if (moreMs > 0) timer = clock.after(moreMs, run);
    else run();
  });
  return { cancel: () => timer.cancel() };
}
