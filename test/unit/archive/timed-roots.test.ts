import { expect, it } from "vitest";
import { isTimedRootDue, rootIntervalMs } from "../../../server/archive/timed-roots.ts";

const MINUTE_MS = 60_000;
const SMALL = { bytes: 35e6, entries: 100_000 };
const LARGE = { bytes: 1_400e6, entries: 2_000_000 };

it.each([
  [SMALL, 4],
  [{ bytes: 1_000e6, entries: 100_000 }, 8],
  [{ bytes: 100e6, entries: 2_000_000 }, 8],
  [LARGE, 16],
])("a state of %o gets a timed root every %d minutes", (size, minutes) => {
  expect(rootIntervalMs(size)).toBe(minutes * MINUTE_MS);
});

it("members that disagree on the state's size have the roots of the longer interval in common", () => {
  const minutes = [0, 1, 3.5, 4, 4, 5, 9, 15, 17, 18, 100];
  const due = (size: typeof SMALL) =>
    minutes.filter((now, at) => isTimedRootDue((minutes[at - 1] ?? 0) * MINUTE_MS, now * MINUTE_MS, () => size));
  expect(due(SMALL)).toEqual([4, 9, 15, 17, 100]);
  expect(due(LARGE)).toEqual([17, 100]);
});
