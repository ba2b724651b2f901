// Tier: simulation
/** Parties with rules, quotas and added clients, in whole simulated worlds with faults (docs/internals/rules.md). */
import { expect, test } from "vitest";
import { searched } from "../../support/soak.ts";
import { runSeed } from "../run.ts";

test("no write violates a key rule or a quota, under random faults", async () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= searched(20, 1); seed++) {
    const report = await runSeed({ seed, rules: true });
    expect(report.failure, `seed ${seed}`).toBeNull();
    for (const name of Object.keys(report.counts)) seen.add(name);
  }
  const reached = [
    "parties: client added",
    "parties: NOT_PERMITTED",
    "rules: writes judged",
    "rules: joint writes judged",
  ];
  expect([...seen]).toEqual(expect.arrayContaining(reached));
}, 240_000);
