// Tier: simulation
import { expect, it } from "vitest";
import { searched } from "../../support/soak.ts";
import { scoreOf } from "../danger.ts";
import { GuidedSearch } from "../guided.ts";

const RUNS = 60;
/** The runs that a second search repeats. */
const REPEATED = searched(RUNS, 8);

it("the simulator's guided search keeps schedules that reach risky states, and is deterministic for a seed", () => {
  const [first, second] = [new GuidedSearch(7), new GuidedSearch(7)];
  for (const search of [first, second]) while (search.runs < REPEATED) expect(search.try(true)).toBeNull();
  expect(second.cells).toBe(first.cells);
  expect(second.worst).toEqual(first.worst);
  while (first.runs < RUNS) expect(first.try(true)).toBeNull();
  expect(first.cells).toBeGreaterThan(5);
  expect(first.worst && scoreOf(first.worst)).toBeGreaterThan(0);
});
