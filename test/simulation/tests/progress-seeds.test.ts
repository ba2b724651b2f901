// Tier: simulation
/**
 * Random plans of the search for progress. They have their own file, because a planted bug would count their duration
 * as a timeout.
 */
import { expect, it } from "vitest";
import { SEARCH_MS_MAX, SEED, searched } from "../../support/soak.ts";
import { judge } from "../progress/judge.ts";
import { drawPlan } from "../progress/plan.ts";
import { formatPlan } from "../progress/plan-text.ts";

it.each(["bft", "cft"] as const)(
  "simulations with random load and faults pass the liveness checks in %s mode",
  async (mode) => {
    for (let seed = SEED; seed < SEED + searched(50, 2); seed++) {
      const plan = drawPlan(seed, mode);
      expect((await judge(plan)).failure, formatPlan(plan)).toBeNull();
    }
  },
  SEARCH_MS_MAX,
);
