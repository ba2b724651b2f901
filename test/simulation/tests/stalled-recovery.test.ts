// Tier: simulation
/**
 * Writes resume in a stalled cluster that needs a recovering member's vote, and a lost disk makes no backup stale. The
 * soak runs both searches with fresh seeds.
 */
import { expect, it } from "vitest";
import { LostDisksRun } from "../donors/lost-disks-run.ts";
import type { Outcome } from "../donors/run.ts";
import { StalledRun, type Stalling } from "../donors/stalled-run.ts";

/** Runs seeds until `times` of them reach the situation, so that a change of timing cannot empty the test. */
async function reach(situation: string, times: number, run: (seed: number) => Promise<Outcome>): Promise<void> {
  let reached = 0;
  for (let seed = 1; reached < times && seed <= 20 * times; seed++) {
    const { failure, story } = await run(seed);
    expect(failure, `seed ${seed}`).toBeNull();
    if (story.some((event) => event.includes(situation))) reached++;
  }
  expect(reached).toBe(times);
}

const FOUR: Partial<Stalling> = { mode: "bft", f: 1, victims: 1, ahead: 1 };

it.each<[string, number, Partial<Stalling>]>([
  ["confirmed by a trial", 6, { ...FOUR, newestCheckpoints: true, unwritten: false }],
  ["without the last batch", 6, { ...FOUR, newestCheckpoints: false, unwritten: true, crashes: "ahead" }],
  ["n=7", 2, { mode: "bft", f: 2, victims: 2, ahead: 2 }],
  ["without the last batch", 2, { mode: "cft", f: 1, victims: 1 }],
])('writes resume in stalled clusters with "%s" (%i runs of %j)', (situation, times, plan) =>
  reach(situation, times, (seed) => new StalledRun(seed, plan).judge()),
);

it("a backup in crash mode is unconfirmed if its quorum would need a member that has lost its disk", () =>
  reach("that is unconfirmed", 2, (seed) => {
    const losses = { f: 1, lagging: 1, before: true, downSeconds: 10_000 };
    return new LostDisksRun(seed, { ...losses, fates: ["is down", "loses its disk"] }).judge();
  }));
