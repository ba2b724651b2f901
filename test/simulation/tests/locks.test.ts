// Tier: simulation
/** A lock has one holder (store.md, "Locks and elections"). The soak runs the search with fresh seeds. */
import { expect, it } from "vitest";
import { STYLES } from "../locks/plan.ts";
import { runLocks } from "../locks/run.ts";

const SEEDS = 20;
const SITUATIONS = [
  ...["the SDK", ...STYLES].map((how) => `held by ${how}`),
  "a holder crashes",
  "a key is rewritten without a lease",
  "a release fails",
  "an ordinary key",
  "the leader keeps a request",
  "the rule joint",
];

it("no lock has two holders or a sleeping waiter, amid rewrites, rules and late requests", async () => {
  const situations = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { failures, reached } = await runLocks(seed);
    expect(failures, `npm run sim -- --locks --from ${seed} --seeds 1 --trace`).toEqual({});
    for (const situation of reached) situations.add(situation);
  }
  expect([...situations]).toEqual(expect.arrayContaining(SITUATIONS));
});

it("a seed of the search for two holders replays the same run", async () => {
  const traceOf = async (seed: number): Promise<string[]> => {
    const lines: string[] = [];
    await runLocks(seed, (line) => lines.push(line));
    return lines;
  };
  expect(await traceOf(2)).toEqual(await traceOf(2));
});
