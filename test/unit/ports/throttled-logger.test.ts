/** A repeated message cannot flood the log, and the log ends with the current state. */
import { expect, onTestFinished, test, vi } from "vitest";
import { ThrottledLogger } from "../../../server/ports/throttled-logger.ts";

test("the throttled logger logs a repeated message ten times a minute, then its last occurrence with the suppressed count", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const info = vi.fn();
  const logger = new ThrottledLogger({ info, warn: info, error: info });
  for (let time = 0; time < 100; time++) for (const message of ["up", "down"]) logger.info({ peer: 0 }, message);
  logger.info({ peer: 0 }, "up");
  logger.info({ peer: 1 }, "up");
  expect(info).toHaveBeenCalledTimes(21);
  vi.advanceTimersByTime(60_000);
  expect(info.mock.calls.slice(21)).toEqual([
    [{ peer: 0, suppressed: 89 }, "down"],
    [{ peer: 0, suppressed: 90 }, "up"],
  ]);
  logger.info({ peer: 0 }, "down");
  expect(info).toHaveBeenCalledTimes(24);
});
