// Tier: slow-unit
/** How old versions are removed, and what is read meanwhile (docs/internals/store.md, "History"). */
import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { DEFAULT_RETENTION } from "../../../../protocol/ordering/settings.ts";
import { KvStore } from "../../../../server/service/store/kv-store.ts";
import { seeded } from "../../../simulation/random.ts";
import { EVERY_KEY, StoreBench, shown, write } from "./store-bench.ts";

/** After this time, changes are old enough to be removed. */
const LATER_MS = 60_000;

const changesOf = (bench: StoreBench): number => [...bench.disk.keys()].filter((name) => name.startsWith("l")).length;

describe("removal of old key versions from the history", () => {
  test("waits after a compaction until the changes are 30 seconds old, so that readers can continue", () => {
    const bench = new StoreBench();
    for (const value of ["1", "2", "3"]) bench.batch([[write("a", value)]]);
    expect(bench.store.compact(3)).toBe(3);
    expect([bench.store.compact(2), bench.store.compacted]).toEqual([3, 0]);
    bench.batch([], 29_000);
    expect([bench.store.compacted, changesOf(bench)]).toEqual([0, 3]);
    bench.check();
    bench.restart();
    bench.batch([], 20_000);
    expect([bench.store.compacted, changesOf(bench)]).toEqual([3, 2]);
    bench.check();
  });

  test("schedules a batch once compacted changes are old enough, and more batches until all are removed", () => {
    const bench = new StoreBench();
    for (let count = 0; count < 3; count++) bench.batch(Array.from({ length: 1_000 }, () => [write("a", `${count}`)]));
    expect(bench.store.wakeMs).toBeNull();
    bench.store.compact(2_999);
    bench.batch([]);
    const wakeMs = bench.store.wakeMs ?? 0;
    expect(wakeMs - bench.timeMs).toBeGreaterThan(20_000);
    bench.restart();
    expect(bench.store.wakeMs).toBe(wakeMs);
    bench.batch([], wakeMs - bench.timeMs);
    for (const left of [2, 1, 0]) {
      expect(bench.store.wakeMs).toBe(left > 0 ? 0 : null);
      if (left > 0) bench.batch([]);
    }
  });

  test("finishes in fewer than five batches after random writes and compactions", () => {
    const random = seeded(5);
    for (let round = 0; round < 50; round++) {
      const bench = new StoreBench();
      bench.store.retain({ ...DEFAULT_RETENTION, changes: 20 });
      for (let count = 0; count < 30; count++) {
        bench.batch([[write(`${random.below(5)}`, "1")]], random.below(8_000));
        if (random.chance(0.2)) bench.store.compact(random.below(bench.store.revision + 1));
      }
      bench.store.compact(bench.store.revision - random.below(5));
      let batches = 0;
      for (; bench.store.wakeMs !== null && batches < 20; batches++) {
        bench.batch([], Math.max(1, bench.store.wakeMs - bench.timeMs));
      }
      expect(batches).toBeLessThan(5);
    }
  });

  test("keeps changes for 30 seconds even if the retention time is shorter", () => {
    const bench = new StoreBench();
    bench.store.retain({ ...DEFAULT_RETENTION, seconds: 0 });
    for (let count = 0; count < 6; count++) bench.batch([[write("a", `${count}`)]], 10_000);
    expect(bench.store.compacted).toBe(2);
  });

  test("from protocol level 4 on, keeps a large deletion for 30 seconds even if it exceeds the retention limit", () => {
    const names = Array.from({ length: 200 }, (_, index) => `${index}`);
    const oldestAt = (level: number): number[] => {
      const bench = new StoreBench(level);
      bench.store.retain({ ...DEFAULT_RETENTION, changes: 100 });
      bench.batch([names.map((name) => write(name, ""))]);
      bench.batch([names.map((name) => write(name, null)), [write("a", "")]]);
      return [0, 29_000, LATER_MS].map((elapsedMs) => {
        bench.batch([], elapsedMs);
        return bench.store.compacted;
      });
    };
    expect(oldestAt(3)).toEqual([2, 2, 2]);
    expect(oldestAt(4)).toEqual([0, 0, 2]);
  });

  test("from protocol level 4 on, removes changes younger than 30 seconds if there are more than 100,000", () => {
    const nothing = { get: () => undefined, set: () => undefined, delete: () => undefined };
    const state = { ...nothing, named: nothing };
    const store = new KvStore({ state, level: () => 4, written: () => undefined });
    store.retain({ ...DEFAULT_RETENTION, changes: 10_000 });
    const oldest = [1, 2, 3].map((instance) => {
      store.commit(Array.from({ length: 50_000 }, (_, index) => write(`${index}`, "")));
      store.endBatch({ instance, timestampMs: 100_000_000 });
      return store.compacted;
    });
    expect(oldest).toEqual([0, 0, 1]);
  });

  test("processes at most 1,000 changes per empty batch, while reads obey the compaction immediately", () => {
    const bench = new StoreBench();
    for (let round = 0; round < 25; round++) {
      bench.batch(Array.from({ length: 100 }, (_, index) => [write("a", `${round}/${index}`)]));
    }
    expect(changesOf(bench)).toBe(2_500);
    expect(bench.store.compact(2_400)).toBe(2_400);
    bench.batch([], LATER_MS);
    expect(() => bench.store.find("a", 2_399)).toThrow("only kept revisions are read");
    // Each processed change removes the version before it, and the first one has none.
    const left = [1_501, 501, 101, 101];
    for (const count of left) {
      expect(changesOf(bench)).toBe(count);
      expect(bench.store.compacted).toBe(2_400);
      expect(shown(bench.store.find("a", 2_400))).toBe("1/2400/2400/=23/99");
      expect(bench.changesOf("a")).toEqual(bench.expectedOf("a", 2_501));
      bench.restart();
      bench.batch([]);
    }
  });

  test("never removes only part of a revision", () => {
    const bench = new StoreBench();
    const all = (value: string | null) => Array.from({ length: 1_500 }, (_, index) => write(`${index}`, value));
    bench.batch([all("1"), all("2"), [write("last", "1")]]);
    bench.store.compact(2);
    bench.batch([], LATER_MS);
    expect(changesOf(bench)).toBe(3_001);
    bench.batch([]);
    expect(changesOf(bench)).toBe(1_501);
    bench.restart();
    expect(bench.store.size).toBe(1_501);
  });

  test("frees the memory of deleted keys, but keeps the store's newest change", () => {
    const bench = new StoreBench();
    const before = bench.store.heldBytes;
    bench.batch([[write("a", "1")], [write("a", null)]]);
    bench.store.compact(2);
    bench.batch([], LATER_MS);
    // The store revision is derived from the deletion, so it stays, along with the version that it replaced.
    expect([bench.store.size, bench.store.holds("a"), changesOf(bench)]).toEqual([0, true, 2]);
    bench.restart();
    expect(bench.store.revision).toBe(2);
    bench.batch([[write("b", "1")]]);
    expect([bench.store.holds("a"), changesOf(bench)]).toEqual([false, 1]);
    bench.batch([[write("b", null)], [write("c", "1")]]);
    bench.batch([[write("c", null)]]);
    bench.store.compact(6);
    bench.batch([], LATER_MS);
    expect(bench.store.heldBytes - before).toBeLessThan(200);
  });

  test("drops changes older than the retention time, measured by batch timestamps in 10-second steps", () => {
    const bench = new StoreBench();
    bench.store.retain({ ...DEFAULT_RETENTION, seconds: 60 });
    for (let count = 0; count < 12; count++) bench.batch([[write("a", `${count}`)]], 10_000);
    // The change that is 60 seconds old begins a period, and all before it are older.
    expect(bench.store.compacted).toBe(5);
    bench.batch([], 30_000);
    expect(bench.store.compacted).toBe(8);
    bench.batch([], 3_600_000);
    expect(bench.store.compacted).toBe(11);
    bench.check();
  });
});

describe("reading old key versions", () => {
  test("finds each of many versions of one key, also after removals and a restart", () => {
    const bench = new StoreBench();
    const versions = 3_000;
    for (let from = 1; from <= versions; from += 500) {
      bench.batch(Array.from({ length: 500 }, (_, index) => [write("hot", `${from + index}`)]));
      if (from === 1_001) bench.store.compact(700);
      if (from === 1_501) bench.restart();
    }
    for (let revision = 700; revision <= versions; revision++) {
      expect(shown(bench.store.find("hot", revision))).toBe(`1/${revision}/${revision}/=${revision}`);
    }
  });

  test("lists absent keys in a full scan (scanAll) of an old revision, but skips deleted keys at the current one", () => {
    const bench = new StoreBench();
    bench.batch([[write("a", "1"), write("b", "1")], [write("a", null)]]);
    const seen = (at: number) => [...bench.store.scanAll(EVERY_KEY, at)].map(([key, version]) => `${key}${!!version}`);
    expect([seen(1), seen(2)]).toEqual([["atrue", "btrue"], ["btrue"]]);
    bench.restart();
    expect([seen(1), seen(2)]).toEqual([["atrue", "btrue"], ["btrue"]]);
    bench.batch([[write("c", "1")], [write("a", "2")]]);
    expect([seen(2), seen(4)]).toEqual([
      ["afalse", "btrue", "cfalse"],
      ["atrue", "btrue", "ctrue"],
    ]);
  });
});

test("lease entries written through the store survive a restart, and deleted ones stay deleted", () => {
  const bench = new StoreBench();
  bench.store.named.set("o1", utf8("a lease"));
  bench.store.named.set("o2", utf8("another"));
  bench.store.endBatch({ instance: 1, timestampMs: 1 });
  bench.store.named.delete("o1");
  bench.store.endBatch({ instance: 2, timestampMs: 1 });
  bench.restart();
  bench.store.requireWhole();
  expect([bench.store.named.get("o1"), bench.store.named.get("o2")]).toEqual([undefined, utf8("another")]);
});
