// Tier: simulation
/** The soak runs this search with fresh seeds. */
import { expect, it } from "vitest";
import { runLateReplica } from "../late-replica/run.ts";

const SEEDS = Array.from({ length: 30 }, (_, at) => at + 1);

it.each(["bft", "cft"] as const)("in mode %s, a slow replica stays correct in any order of its messages", (mode) => {
  let total = 0;
  for (const seed of SEEDS) {
    const { decisions, failure } = runLateReplica({ seed, mode });
    expect(failure, `seed ${seed}`).toBeNull();
    total += decisions;
  }
  expect(total).toBeGreaterThan(1_000);
});
