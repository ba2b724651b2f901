/** Waits for what another process reports: its status, metrics and log lag behind what it does. */
import { setTimeout as sleep } from "node:timers/promises";

export interface Polling {
  readonly timeoutMs?: number;
  readonly everyMs?: number;
  /** For the error; by default the source text of the condition. */
  readonly what?: string | (() => string);
}

/**
 * Calls `probe` until no assertion in it fails and it returns neither null nor false. Other errors end the wait at
 * once.
 */
export async function eventually<T>(
  probe: () => Promise<T> | T,
  options: Polling = {},
): Promise<Exclude<T, null | false>> {
  const { timeoutMs = 60_000, everyMs = 100, what = String(probe) } = options;
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const isLast = performance.now() > deadline;
    try {
      const found = await probe();
      if (found !== null && found !== false) return found as Exclude<T, null | false>;
    } catch (error) {
      if (isLast || (error as Error).name !== "AssertionError") throw error;
    }
    if (isLast)
      throw new Error(`timed out after ${timeoutMs} ms waiting for ${typeof what === "string" ? what : what()}`);
    await sleep(everyMs);
  }
}
