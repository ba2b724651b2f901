// Tier: slow-unit
/** The size of the history under a default quota (docs/internals/rules.md, "Quotas", rule 5). */
import { expect, test } from "vitest";
import { type Random, seeded } from "../../../simulation/random.ts";
import { SEARCH_MS_MAX, SEED, searched } from "../../../support/soak.ts";
import { put } from "../store/fixture.ts";
import { outcome, PARTIES, quota, resultsIn, Shared } from "./fixture.ts";

const MIB = 2 ** 20;
/** Far below the smallest limits that administrators can set, so that the tests are cheap. */
const LIMITS = { seconds: 3_600, changes: 1_000_000, bytes: MIB };
const LARGE = 60_000;
const CHANGE_BYTES_MAX = LARGE + 200;

const large = (party: string, bytes = LARGE) => put(`${party}/large`, "v".repeat(bytes));
const several = <T>(count: number, one: T): T[] => Array.from({ length: count }, () => one);

/**
 * dave makes small changes for five minutes, and then writes large ones in each batch that finds one of them removable.
 */
function peakAfterSmallChanges(level: number, small: number): number {
  const cluster = Shared.with(quota("*", 2 ** 30), { level, history: LIMITS });
  let peak = 0;
  for (let period = 0; period < 62; period++, cluster.nowMs += 10_000) {
    cluster.submit(
      cluster.requestBy("dave", ...(period < 31 ? several(small, put("dave/small", "")) : several(20, large("dave")))),
    );
    peak = Math.max(peak, cluster.kept.bytes);
  }
  return peak / LIMITS.bytes;
}

test.each([1, 300])(
  "one party cannot exceed the limit by more than one change with the help of %i old small ones in each period",
  (small) => {
    const smallBytes = 31 * small * 100;
    expect(peakAfterSmallChanges(9, small)).toBeLessThanOrEqual(1 + (CHANGE_BYTES_MAX + smallBytes) / MIB);
    expect(peakAfterSmallChanges(8, small)).toBeGreaterThan(10);
  },
);

test("a party may write at any rate while the history is full of old changes", () => {
  const cluster = Shared.with(quota("*", 2 ** 30), { history: LIMITS });
  const outcomes = new Set<string>();
  for (let round = 0; round < 6; round++, cluster.nowMs += 320_000)
    for (const result of resultsIn(
      cluster.one(cluster.requestBy("dave", ...several(15, large("dave"))), cluster.nowMs),
    ))
      outcomes.add(outcome(result));
  expect([...outcomes]).toEqual(["written"]);
  expect(cluster.kept.bytes).toBeLessThanOrEqual(MIB);
});

test("changes of the day before do not count as recent after the first of them is removed", () => {
  const cluster = Shared.with(quota("*", 2 ** 30), { history: { ...LIMITS, seconds: 30 * 86_400 } });
  cluster.nowMs += 600_000;
  cluster.tries("alice", ...several(17, large("alice")));
  cluster.nowMs += 86_400_000;
  cluster.tries("bob", ...several(3, large("bob")));
  expect(cluster.tries("alice", put("alice/small", ""))).toEqual(["written"]);
});

function randomPuts(random: Random, party: string) {
  return random.pick([
    () => [put(`${party}/small`, "")],
    () => several(random.below(300), put(`${party}/small`, "")),
    () => several(random.below(25), large(party, random.pick([LARGE, random.below(LARGE)]))),
  ])();
}

test(
  "under any mix of small and large puts, the history stays within twice its limits, plus one command for each party",
  () => {
    for (let seed = SEED; seed < SEED + searched(100, 4); seed++) {
      const random = seeded(seed);
      const limits = { ...LIMITS, changes: random.pick([1_500, LIMITS.changes]) };
      const cluster = Shared.with(quota("*", 2 ** 30), { history: limits });
      const seen = new Set<string>();
      for (let step = 0; step < 150; step++) {
        cluster.nowMs += random.pick([5, 10_000, 10_000, 10_000, random.below(60_000)]);
        const writers = PARTIES.filter(() => random.chance(0.4));
        const requests = writers.map((party) =>
          cluster.requestBy(party, put(`${party}/small`, ""), ...randomPuts(random, party)),
        );
        for (const result of cluster.batch(requests, cluster.nowMs).flatMap(resultsIn)) seen.add(outcome(result));
        const { bytes, changes } = cluster.kept;
        expect(bytes, `seed ${seed}, step ${step}`).toBeLessThanOrEqual(
          2 * limits.bytes + PARTIES.length * CHANGE_BYTES_MAX,
        );
        expect(changes, `seed ${seed}, step ${step}`).toBeLessThanOrEqual(2 * limits.changes + PARTIES.length);
        if (random.chance(0.03)) cluster.restart();
      }
      expect([...seen].sort(), `seed ${seed}`).toEqual(["HISTORY_FULL", "written"]);
    }
  },
  SEARCH_MS_MAX,
);
