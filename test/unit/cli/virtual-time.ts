/** Virtual time for commands that use real files and a fake network. */
import { setTimeout as realPause } from "node:timers/promises";
import { vi } from "vitest";

const STEP_MS = 50;

/**
 * Time passes only while `run` waits for nothing but timers. Sockets and LevelDB are not noticed; `Date` stays real.
 */
export async function inVirtualTime<T>(run: () => Promise<T>): Promise<T> {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  try {
    const running = run();
    const done = running.then(() => true);
    while (!(await Promise.race([done, realPause(1, false)]))) {
      await vi.dynamicImportSettled();
      const busy = process.getActiveResourcesInfo().some((type) => /^(FSReq|Immediate)|CloseReq/.test(type));
      if (!busy) vi.advanceTimersByTime(STEP_MS);
    }
    return await running;
  } finally {
    vi.useRealTimers();
  }
}
