// Tier: simulation
/**
 * No member can falsify or prevent a recovery (safety.md, "Foreign states"). The soak runs the search with fresh seeds.
 */
import { expect, it, onTestFinished, vi } from "vitest";
import { Execution } from "../../../server/replica/execution.ts";
import { DonorsRun, type Plan } from "../donors/run.ts";

const PLAIN: Plan = { n: 4, liars: [1], snapshotted: false, writes: false, common: false, forgery: null, trial: null };

/** Runs seeds until one reaches the situation, so that a change of timing cannot empty the test. None may fail. */
async function reach(situation: string, plan: Partial<Plan>): Promise<void> {
  for (let seed = 1; seed <= 40; seed++) {
    const { failure, story } = await new DonorsRun(seed, { ...PLAIN, ...plan }).judge();
    expect(failure, `seed ${seed}: ${story.join("; ")}`).toBeNull();
    if (story.some((event) => event.includes(situation))) return;
  }
  expect.unreachable(`no seed reaches "${situation}"`);
}

it.each<[string, Partial<Plan>]>([
  ["fetched: true, then false", { forgery: "worst", snapshotted: true }],
  ["fetched: becomes true", { forgery: "worst", n: 7, liars: [1, 4], writes: true }],
  ["fetched: level", { forgery: "level" }],
  ["an exhausted heap", { forgery: "bloated" }],
  ["trial batch: level", { trial: "level" }],
  ["confirmed before it was loaded", { forgery: "any", common: true, writes: true }],
  ["after a failed plan", { writes: true }],
])('a recovery and a backup survive liars, in a run with "%s"', reach);

it("a replica does not execute on the executor that has loaded a state which only a trial has confirmed", async () => {
  const settling = vi.spyOn(Execution.prototype, "settling", "get");
  onTestFinished(() => settling.mockRestore());
  await reach("confirmed by a trial", { forgery: "worst", snapshotted: true, trial: "true" });
  expect(settling.mock.results.some(({ value }) => value !== null)).toBe(true);
});
