/** Waits between two tries. */
import { onAbort } from "./cancelling.ts";
import type { Clock } from "./ports.ts";

/**
 * Waits `ms` milliseconds. If the signal aborts, the wait ends early without an error. The caller's next request with this signal then
 * rejects with ABORTED.
 */
export function pause(clock: Clock, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, () => {
      forget();
      resolve();
    });
    const forget = onAbort(signal, () => {
      timer.cancel();
      resolve();
    });
  });
}
