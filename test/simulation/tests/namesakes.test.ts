// Tier: simulation
import { expect, it } from "vitest";
import { SEARCH_MS_MAX, variants } from "../../support/soak.ts";
import { drawPlan } from "../plan.ts";
import { runSeed } from "../run.ts";

it("two programs that draw the same session never both create a key", { timeout: SEARCH_MS_MAX }, async () => {
  const happened = new Set<string>();
  for (const seed of variants([1, 2, 3], [4, 5, 6, 7, 8, 9, 10, 11, 12])) {
    const report = await runSeed({ seed, plan: { ...drawPlan(seed), namesakes: true, everyUs: new Map() } });
    expect(report.failure, `seed ${seed}`).toBeNull();
    for (const name of Object.keys(report.counts)) happened.add(name);
  }
  expect([...happened]).toEqual(expect.arrayContaining(["namesakes: 1 winners", "namesakes: outcome replied"]));
});
