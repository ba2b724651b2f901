// Tier: slow-unit
/**
 * Random histories against a model that keeps every version (docs/internals/store.md, "History"): reads at every
 * revision, across restarts, the change from level 1 to level 2, and every bound of what is kept.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { searched } from "../../../support/soak.ts";
import { dump } from "../fixtures.ts";
import { StoreBench, write } from "./store-bench.ts";

const key = fc.constantFrom("a", "b", "bb", "c", "\u00ff");
const change = fc.record({
  key,
  value: fc.option(
    fc.integer({ min: 0, max: 200 }).map((length) => "x".repeat(length)),
    { freq: 3 },
  ),
  lease: fc.constantFrom("", "", "lease 01"),
  /** The same commit puts the key and then deletes it. */
  deletedAgain: fc.integer({ min: 0, max: 5 }).map((number) => number === 0),
});
const commit = fc.uniqueArray(change, { minLength: 1, maxLength: 4, selector: (each) => each.key });
const step = fc.record({
  commits: fc.array(commit, { maxLength: 4 }),
  elapsedMs: fc.constantFrom(0, 1, 9_000, 11_000, 60_000),
  retention: fc.option(
    fc.record({
      seconds: fc.constantFrom(0, 10, 25, 3_600),
      changes: fc.constantFrom(0, 1, 5, 1_000),
      bytes: fc.constantFrom(0, 300, 1_000_000),
    }),
    { freq: 5 },
  ),
  compactBack: fc.constantFrom(null, null, null, null, 0, 1, 4),
  restart: fc.boolean(),
});
const script = fc.record({
  /** The first `raisedAfter` batches run at level 1, and the rest at level `raisedTo`. */
  raisedAfter: fc.integer({ min: 0, max: 8 }),
  raisedTo: fc.constantFrom(2, 4),
  steps: fc.array(step, { minLength: 1, maxLength: 25, size: "max" }),
});
type Script = typeof script extends fc.Arbitrary<infer T> ? T : never;

function* run(bench: StoreBench, { raisedAfter, raisedTo, steps }: Script): Generator<Script["steps"][number]> {
  bench.level = raisedAfter === 0 ? raisedTo : 1;
  for (const [index, each] of steps.entries()) {
    if (index === raisedAfter) bench.level = raisedTo;
    if (each.retention) bench.store.retain(each.retention);
    if (each.compactBack !== null) bench.store.compact(Math.max(0, bench.store.revision - each.compactBack));
    const commits = each.commits.map((changes) => {
      const writes = changes.map(({ key: name, value, lease }) => write(name, value, bench.level < 2 ? "" : lease));
      const again = changes.filter(({ value, deletedAgain }) => bench.level >= 2 && value !== null && deletedAgain);
      return [...writes, ...again.map(({ key: name }) => write(name, null))];
    });
    bench.batch(commits, each.elapsedMs);
    yield each;
  }
}

test("reads at every retained revision match a model that keeps all versions, also after a restart", async () => {
  await fc.assert(
    fc.property(script, (given) => {
      const bench = new StoreBench();
      for (const { restart } of run(bench, given)) {
        bench.check();
        if (restart) bench.restart();
        if (restart) bench.check();
        for (const name of ["a", "b"]) {
          for (const below of [bench.store.revision + 1, bench.store.revision, bench.store.revision - 2]) {
            expect(bench.changesOf(name, below)).toEqual(bench.expectedOf(name, below));
          }
        }
      }
    }),
    { numRuns: searched(300, 25) },
  );
});

test("the key-value store's entries and memory estimate do not depend on when the replica restarts", async () => {
  await fc.assert(
    fc.property(script, (given) => {
      const steady = new StoreBench();
      const restarted = new StoreBench();
      const other = run(restarted, given);
      for (const { restart } of run(steady, given)) {
        other.next();
        if (restart) restarted.restart();
        expect(dump(restarted.disk)).toEqual(dump(steady.disk));
        expect(restarted.store.state()).toEqual(steady.store.state());
        expect(restarted.store.heldBytes).toBe(steady.store.heldBytes);
      }
    }),
    { numRuns: searched(300, 25) },
  );
});
