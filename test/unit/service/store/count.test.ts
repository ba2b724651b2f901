/** A count skips versions and is metered at once, but must give the results and costs of a key-by-key scan. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOf, EMPTY } from "../../../../protocol/base/bytes.ts";
import { SINCE } from "../../../../protocol/base/levels.ts";
import { BATCH_KEYS_MAX } from "../../../../protocol/base/limits.ts";
import { KvStore } from "../../../../server/service/store/kv-store.ts";
import { Overlay } from "../../../../server/service/store/overlay.ts";
import { Reads } from "../../../../server/service/store/reads.ts";
import { refusable } from "../../../../server/service/store/refusal.ts";
import { Work } from "../../../../server/service/store/work.ts";

const key = fc.constantFrom(..."abcdefgh");
const history = fc.array(fc.tuple(key, fc.boolean()), { minLength: 12, maxLength: 40 });
const bounds = fc.record({ from: fc.oneof(fc.constant(""), key), to: fc.option(key, { freq: 2 }) });
const quarters = fc.nat(60).map((count) => count / 4);

function storeAfter(changes: readonly [key: string, deletes: boolean][]): KvStore {
  const nothing = { get: () => undefined, set: () => undefined, delete: () => undefined };
  const store = new KvStore({ state: { ...nothing, named: nothing }, level: () => SINCE.store, written: () => {} });
  for (const [key, deletes] of changes)
    store.commit([{ key, value: deletes && store.find(key) ? null : EMPTY, lease: "" }]);
  return store;
}

test("the store counts the keys of a scan, and stops at the same key, at every revision", async () => {
  await fc.assert(
    fc.property(history, bounds, fc.nat(9), (changes, bounds, keysMax) => {
      const store = storeAfter(changes);
      const range = { ...bounds, reverse: false };
      for (let at = 0; at <= store.revision; at++) {
        const { searched: _, ...counted } = store.count(range, { at, keysMax });
        const all = [...store.scanAll(range, at)];
        const seen = all.slice(0, keysMax);
        const count = seen.filter(([, version]) => version).length;
        expect(counted).toEqual({ scanned: seen.length, count, next: all[keysMax]?.[0] ?? null });
      }
    }),
  );
});

test("a count inside a transaction sees its changes, and stops at the same key as a scan", async () => {
  await fc.assert(
    fc.property(history, history, bounds, fc.nat(9), (committed, changes, bounds, keysMax) => {
      const store = storeAfter(committed);
      const view = new Overlay(store, store);
      for (const [key, deletes] of new Map(changes.slice(0, 4))) {
        if (deletes && view.find(key)) view.delete(key);
        else view.put({ key, value: EMPTY, lease: "" });
      }
      const range = { ...bounds, reverse: false };
      const all = [...view.scanAll(range)];
      const seen = all.slice(0, keysMax);
      const count = seen.filter(([, version]) => version).length;
      const next = all[keysMax]?.[0] ?? null;
      expect(view.count(range, { at: undefined, keysMax })).toMatchObject({ scanned: seen.length, count, next });
    }),
    { numRuns: 500 },
  );
});

test("a count near the batch's limit is refused and charged like one that meters each key", async () => {
  const budget = fc.record({ left: quarters, used: quarters, reserve: quarters });
  await fc.assert(
    fc.property(history, bounds, budget, (changes, { from, to }, budget) => {
      const store = storeAfter(changes);
      const meter = (run: (work: Work) => unknown) => {
        const left = { keys: budget.left, readBytes: 0, keptBytes: 0, effort: 0 };
        const used = { ...left, keys: budget.used };
        const work = new Work(SINCE.store, left, used, budget.reserve / BATCH_KEYS_MAX);
        const result = refusable(() => {
          run(work);
          return { type: "absent", revision: 0 };
        });
        return { result, left, used, cost: work.cost };
      };
      const command = {
        type: "count",
        from: bytesOf(from),
        to: to === null ? null : bytesOf(to),
        revision: 9,
      } as const;
      expect(meter((work) => new Reads(new Overlay(store, store), work).count(command))).toEqual(
        meter((work) => {
          for (const _ of store.scanAll({ from, to, reverse: false }, command.revision)) work.scan();
        }),
      );
    }),
    { numRuns: 500 },
  );
});
