// Tier: simulation
/** A few seeds of `npm run sim -- --recovery`. */
import { expect, it } from "vitest";
import { searched } from "../../support/soak.ts";
import { ACTIONS, AMBUSHED } from "../recovery/ambushes.ts";
import { runSeed } from "../run.ts";

const PHASES = ["recovery", "transfer", "leader change", "view switch"];

it("keeps every guarantee when recoveries, transfers, leader changes and view switches are interrupted at their writes", {
  timeout: 600_000,
}, async () => {
  const seen = new Set<string>();
  // About every fifth seed has a rollback.
  for (let seed = 1; seed <= searched(200, 24); seed++) {
    const { failure, counts } = await runSeed({ seed, recovery: true });
    expect(failure, `npm run sim -- --recovery --seed ${seed}`).toBeNull();
    for (const name of Object.keys(counts)) seen.add(name);
  }
  const ambushes = [...seen].filter((name) => name.startsWith(AMBUSHED));
  for (const part of [...PHASES, ...ACTIONS]) expect(ambushes.join("\n")).toContain(part);
  expect([...seen]).toEqual(expect.arrayContaining(["fault: rollback", "fault: stall", "recovered from a loss"]));
});
