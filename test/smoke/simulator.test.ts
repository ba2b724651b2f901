// Tier: smoke
import { expect, test } from "vitest";
import { runSeed } from "../simulation/run.ts";
import { replayOf } from "../simulation/totals.ts";

/** The soak begins with seed 1. */
test.each([101, 102, 103])("a simulated cluster with random faults keeps every guarantee: seed %i", async (seed) => {
  const report = await runSeed({ seed });
  expect(report.failure, replayOf(report)).toBeNull();
  expect(report.counts["calls: ok"]).toBeGreaterThan(0);
});
