import { expect, test } from "vitest";
import { Pace } from "../../../../cli/audit/pace.ts";

const GRACE_MS = 1_000;
const LAG = 100_000;

/** The grace period in which the chase fails, or null if it catches up. The cluster decides 1,000 instances in each. */
function runChase(fetchedUpTo: (period: number) => number, pace = new Pace(GRACE_MS)): number | null {
  for (let period = 0; period < 1_000; period++) {
    const now = { nowMs: period * GRACE_MS, archived: fetchedUpTo(period), provable: LAG + 1_000 * period };
    if (now.archived >= now.provable) return null;
    if (!pace.chase(now)) return period;
  }
  return Number.POSITIVE_INFINITY;
}

test.each<[string, (period: number) => number, number | null]>([
  ["leaves a source that is slower than the cluster", (period) => 256 * period, 9],
  ["leaves a source that is barely faster than the cluster", (period) => 1_010 * period, 9],
  ["leaves a source that stays just short of catching up", (period) => period && LAG + 1_000 * period - 5, 100],
  ["keeps a source that catches up slowly", (period) => 2_300 * period, null],
  ["keeps a source that is behind schedule, but twice as fast as the cluster", (period) => 2_010 * period, null],
  ["keeps a source that catches up after a slow start", (period) => (period < 8 ? period : 5_000 * period), null],
])("an auditor %s", (_, fetchedUpTo, failsIn) => {
  expect(runChase(fetchedUpTo)).toBe(failsIn);
});

test("an auditor whose own link is too slow turns to snapshots ever more rarely", () => {
  const pace = new Pace(GRACE_MS);
  for (const periods of [9, 33, 129]) {
    expect(runChase((period) => 256 * period, pace)).toBe(periods);
    pace.endChase();
    pace.backOff();
  }
});

test("an auditor lags if it lacks an old instance, not if it trails a busy cluster or follows an idle one", () => {
  const pace = new Pace(GRACE_MS);
  for (let nowMs = 0; nowMs < 5_000; nowMs += 100) {
    expect(pace.isLagging({ nowMs, archived: nowMs, provable: nowMs + 300 })).toBe(false);
  }
  expect(pace.isLagging({ nowMs: 6_000, archived: 6_000, provable: 6_000 })).toBe(false);
  expect(pace.isLagging({ nowMs: 60_000, archived: 6_000, provable: 7_000 })).toBe(false);
  expect(pace.isLagging({ nowMs: 61_001, archived: 6_999, provable: 8_000 })).toBe(true);
});
