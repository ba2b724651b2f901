/** Reads at a revision (docs/internals/store.md, "Reading"). */
import { expect, test } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import type { StoreCommandOf } from "../../../../protocol/store/store-commands.ts";
import type { StoreWrite } from "../../../../server/service/store/contract.ts";
import type { KeyCommand } from "../../../../server/service/store/key-commands.ts";
import { Bench, count, deleteRange, getAt, lease, ManyKeys, type Plain, rangeAt, set, txn } from "./fixture.ts";

const versions = (key: string, below = 0, limit = 0, keysOnly = false): StoreCommandOf<"versions"> => ({
  type: "versions",
  key: utf8(key),
  below,
  limit,
  keysOnly,
});

/** a is 1, 2, deleted and 3 at the revisions 1, 2, 4 and 5. The key b is 1 from revision 3 on. */
function written(): Bench {
  const bench = new Bench();
  bench.execute(set("a", "1"));
  bench.execute(set("a", "2", { lease: lease("l") }));
  bench.execute(set("b", "1"));
  bench.execute(deleteRange("a", "b"));
  bench.execute(set("a", "3"));
  return bench;
}

/** Commits many keys at once. */
function fill(bench: Bench, keys: number, value: (index: number) => Uint8Array = () => utf8("v")): string[] {
  const writes = Array.from({ length: keys }, (_, index): StoreWrite => {
    return { key: String(index).padStart(6, "0"), value: value(index), lease: "" };
  });
  bench.store.commit(writes);
  return writes.map(({ key }) => key);
}

test("a read at a revision (getAt) returns the key's value at that revision, where 0 means the current one", () => {
  const bench = written();
  const entry = (revision: number) => bench.execute(getAt("a", revision)).entry as Plain | null;
  expect([1, 2, 3, 4, 5, 0].map((revision) => entry(revision)?.value ?? null)).toEqual(["1", "2", "2", null, "3", "3"]);
  expect(bench.execute(getAt("a", 3))).toEqual({
    type: "entryAt",
    revision: 3,
    entry: { key: "a", value: "2", createRevision: 1, modRevision: 2, version: 2, lease: "llllllll" },
  });
  expect(bench.execute(getAt("c"))).toEqual({ type: "entryAt", revision: 5, entry: null });
});

test("a range read or count at a revision returns the keys that existed at that revision", () => {
  const bench = written();
  const keys = (revision: number) =>
    (bench.execute(rangeAt("", null, { revision })).entries as Plain[]).map(({ key }) => key);
  expect([1, 2, 3, 4, 5, 0].map(keys)).toEqual([["a"], ["a"], ["a", "b"], ["b"], ["a", "b"], ["a", "b"]]);
  expect([1, 3, 4, 0].map((revision) => bench.execute(count("", null, revision)).count)).toEqual([1, 2, 1, 2]);
});

test("a read at a compacted revision fails, and one at a future revision goes through consensus and is refused", () => {
  const bench = written();
  bench.store.compact(3);
  for (const read of [
    (at: number) => getAt("a", at),
    (at: number) => rangeAt("a", null, { revision: at }),
    (at: number) => count("a", null, at),
  ]) {
    expect([bench.execute(read(2)), bench.query(read(2))]).toEqual([
      { type: "compacted", oldest: 3 },
      { type: "compacted", oldest: 3 },
    ]);
    expect(bench.execute(read(3))).toMatchObject({ revision: 3 });
    expect(bench.execute(read(6))).toMatchObject({ type: "refused", code: "FUTURE_REVISION" });
    expect([bench.query(read(6)), bench.query(txn([], [read(6)]))]).toEqual([null, null]);
  }
});

test("the versions of a key are listed newest first, in pages", () => {
  const bench = written();
  const listed = (command: KeyCommand) => {
    const { versions: found, more } = bench.execute(command);
    return [(found as Plain[]).map(({ revision, value }) => [revision, value]), more];
  };
  expect(listed(versions("a"))).toEqual([
    [
      [5, "3"],
      [4, null],
      [2, "2"],
      [1, "1"],
    ],
    false,
  ]);
  expect(listed(versions("a", 5, 2))).toEqual([
    [
      [4, null],
      [2, "2"],
    ],
    true,
  ]);
  expect(listed(versions("a", 2, 2))).toEqual([[[1, "1"]], false]);
  expect(listed(versions("a", 0, 1, true))).toEqual([[[5, null]], true]);
  expect(listed(versions("c"))).toEqual([[], false]);
  expect(bench.execute(versions("a", 5, 1))).toMatchObject({
    revision: 5,
    versions: [{ key: "a", revision: 4, createRevision: 0, version: 0, lease: "" }],
  });
  expect(bench.execute(versions("a", 6))).toMatchObject({ type: "versions" });
  expect(bench.execute(versions("a", 7))).toMatchObject({ code: "FUTURE_REVISION" });
  expect(bench.query(versions("a", 7))).toBeNull();
  expect(bench.execute(versions(""))).toMatchObject({ code: "KEY_EMPTY" });
});

test("range pages cover all keys in both directions, whether they end by bytes, limit or keys scanned", () => {
  const bench = new Bench();
  // Large values end pages by bytes. Most other keys are deleted, so those pages end by the number of keys scanned.
  const all = fill(bench, 25_000, (index) => new Uint8Array(index < 30 ? 20_000 : 0));
  bench.execute(deleteRange(all[100] as string, all[10_100] as string));
  bench.execute(deleteRange(all[10_100] as string, all[20_100] as string));
  const kept = [...all.slice(0, 100), ...all.slice(20_100)];
  for (const reverse of [false, true]) {
    const found: unknown[] = [];
    const sizes: number[] = [];
    let [from, to]: [string, string | null] = ["", null];
    for (;;) {
      const page = bench.execute(rangeAt(from, to, { reverse, limit: 3_000 }));
      const entries = page.entries as Plain[];
      sizes.push(entries.length);
      found.push(...entries.map(({ key }) => key));
      if (page.next === null) break;
      if (reverse) to = page.next as string;
      else from = page.next as string;
    }
    expect(found).toEqual(reverse ? kept.toReversed() : kept);
    expect(sizes).toContain(0);
    expect(sizes).toContain(3_000);
  }
});

test("a range page returns one entry even if it exceeds the byte limit", () => {
  const bench = new Bench();
  fill(bench, 2, () => new Uint8Array(1_000_000));
  const page = bench.execute(rangeAt("", null));
  expect([(page.entries as Plain[]).length, page.next]).toEqual([1, "000001"]);
});

test("a count stops after 100,000 keys and can be resumed from the returned key", () => {
  const bench = new Bench(new ManyKeys(100_001));
  expect(bench.execute(count("", null))).toEqual({ type: "counted", revision: 0, next: "100000", count: 100_000 });
  expect(bench.execute(count("100000", null))).toMatchObject({ next: null, count: 1 });
});

test("read-only store commands are answered without consensus, and commands that may write are not", () => {
  const bench = written();
  for (const read of [getAt("a"), rangeAt("a", null), count("a", null), versions("a"), txn([], [getAt("a")], [])]) {
    expect(bench.query(read)).toEqual(bench.execute(read));
  }
  // A transaction is ordered when either branch may write.
  for (const write of [set("a", "1"), deleteRange("a", null), txn([], [], [txn([], [], [set("a", "1")])])]) {
    expect(bench.query(write)).toBeNull();
  }
  expect(bench.store.revision).toBe(5);
});
