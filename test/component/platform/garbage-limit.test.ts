// Tier: component
/** The options that platform/garbage-limit.ts sets have their effect on this version of V8. */
import { expect, test } from "vitest";
import { Program } from "../../support/programs.ts";

const SOURCE = new URL("../../../platform/garbage-limit.ts", import.meta.url).href;

/** Runs `work` in a new process. It may await `pass()`, which lets the observers see the collections so far. */
async function fullCollections(work: string): Promise<number> {
  const source = `
    import { setImmediate as pass } from "node:timers/promises";
    import { collectLessOften, collectSoon, isFullCollection } from ${JSON.stringify(SOURCE)};
    let count = 0;
    new PerformanceObserver((list) => {
      count += list.getEntries().filter(isFullCollection).length;
    }).observe({ entryTypes: ["gc"] });
    collectLessOften();
    // The allowance applies from the first full collection on.
    gc();
    while (count === 0) await pass();
    count = 0;
    const kept = [];
    ${work}
    await pass();
    console.log(count);`;
  const options = ["--expose-gc", "--max-old-space-size=1024", "--max-semi-space-size=16"];
  const program = new Program(process.execPath, [...options, "--input-type=module", "-e", source]);
  expect(await program.exited).toMatchObject({ code: 0 });
  // V8 complains here about an option that it does not know.
  expect(program.stderr).toBe("");
  return Number(program.stdout);
}

test("collectSoon starts a full collection that would otherwise not be due", async () => {
  const allocate = (midway: string): string => `
    for (let step = 0; step < 3000; step++) {
      if (step === 1000) { ${midway} }
      kept[step % 500] = new Array(2000).fill(step);
      await pass();
    }`;
  expect(await fullCollections(allocate(""))).toBe(0);
  expect(await fullCollections(allocate("collectSoon();"))).toBeGreaterThan(0);
});
