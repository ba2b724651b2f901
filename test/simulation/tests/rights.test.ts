// Tier: simulation
/**
 * A malicious client whose rights an administrator keeps changing, in simulations with faults (protocol section 2,
 * "Rights").
 */
import { expect, test } from "vitest";
import { searched } from "../../support/soak.ts";
import { drawOddPlan, drawPlan } from "../plan.ts";
import { runSeed } from "../run.ts";

test("no command is executed without the rights to its keys, under random faults", async () => {
  const counts: Record<string, number> = {};
  // A forbidden command gets through the faults in about every second seed.
  for (let seed = 1; seed <= searched(12, 5); seed++) {
    const plan = { ...drawOddPlan(seed), mallory: true, rights: true };
    const report = await runSeed({ seed, plan });
    expect(report.failure, `seed ${seed}`).toBeNull();
    for (const [name, count] of Object.entries(report.counts)) counts[name] = (counts[name] ?? 0) + count;
  }
  // Make sure that rights were granted, and that forbidden commands were tried.
  expect(counts["registrar: orders executed"]).toBeGreaterThan(searched(20, 0));
  expect(counts["mallory: NOT_PERMITTED"]).toBeGreaterThan(searched(5, 0));
}, 240_000);

test("from protocol level 2 on, a client with limited rights can neither read nor change other clients' data", async () => {
  const counts: Record<string, number> = {};
  for (let seed = 1; seed <= searched(6, 3); seed++) {
    const plan = { ...drawPlan(seed), mallory: true, rights: true, storeUs: 0 };
    const report = await runSeed({ seed, plan });
    expect(report.failure, `seed ${seed}`).toBeNull();
    for (const [name, count] of Object.entries(report.counts)) counts[name] = (counts[name] ?? 0) + count;
  }
  // Make sure that level 2 was reached, and that forbidden commands were tried.
  expect(counts["store: calls that succeeded"]).toBeGreaterThan(0);
  expect(counts["mallory: NOT_PERMITTED"]).toBeGreaterThan(0);
}, 240_000);
