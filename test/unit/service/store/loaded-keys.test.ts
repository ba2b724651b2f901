import * as fc from "fast-check";
import { expect, test } from "vitest";
import { buildTree, deleteAll } from "../../../../server/service/sorted-tree.ts";
import { KeyTable } from "../../../../server/service/store/key-table.ts";
import { hashKey, LoadedKeys } from "../../../../server/service/store/loaded-keys.ts";

const ALL = { from: "", to: null, reverse: false };

/** Each occurrence of a key creates or deletes it. */
function expectLoads(keys: readonly string[]): void {
  const table = new KeyTable();
  const live = new Set<string>();
  for (const [at, key] of keys.entries()) {
    const slot = table.load(key);
    if (live.delete(key)) table.retire(slot);
    else if (live.add(key) && table.changes.get(slot) > 0) table.revive(slot);
    table.setNewest(slot, 1, Number(live.has(key)), at + 1);
  }
  const restored = new KeyTable();
  for (const [slot, key] of table.names.entries()) {
    restored.setNewest(slot, 1, table.versions.get(slot), table.changes.get(slot));
    restored.restore(key);
  }
  const bySlot = [...new Set(keys)];
  const expected = [...bySlot].sort().map((key) => [key, bySlot.indexOf(key)] as const);
  for (const each of [table, restored]) {
    expect(each.size).toBe(bySlot.length);
    expect([...each.rangeWithDeleted(ALL)]).toEqual(expected);
    expect([...each.range(ALL)]).toEqual(expected.filter(([key]) => live.has(key)));
  }
}

test("loaded and restored keys are listed in byte order, and deleted ones apart", async () => {
  const ending = fc.string({ unit: fc.constantFrom("\0", "\x01", "\xff"), maxLength: 6 });
  const key = fc
    .tuple(fc.constantFrom("\0", "\xff\xff\xff\xff", "a/long/prefix", "beyond the radix".repeat(5)), ending)
    .map((parts) => parts.join(""));
  await fc.assert(fc.property(fc.array(key, { maxLength: 600, size: "max" }), expectLoads), { seed: 1, numRuns: 20 });
});

test("keys that were chosen to collide are loaded into the trees directly", () => {
  const keys: string[] = [];
  for (let at = 0; keys.length < 60; at++) if ((hashKey(`k${at}`) & 255) === 0) keys.push(`k${at}`);
  const loaded = new LoadedKeys(keys);
  expect(keys.map((key, slot) => loaded.findOrAdd(key, slot))).toContain(null);
  expectLoads([...keys.slice(0, 10), ...keys, ...keys.slice(5, 50)]);
});

test("a saved index that has a key twice is malformed", () => {
  const table = new KeyTable();
  table.restore("a");
  expect(() => table.restore("a")).toThrow(expect.objectContaining({ code: "STORED_INDEX" }));
});

test.each([0, 1, 26, 27, 676, 677, 2_000])("a tree built from %i keys is valid, also after changes", (length) => {
  const keys = Array.from({ length }, (_, at) => String(10_000 + at));
  const tree = buildTree(keys, Uint32Array.from(keys.keys()));
  tree.checkValid();
  expect(keys.map((key) => tree.get(key))).toEqual([...keys.keys()]);
  for (const key of keys) tree.set(`${key}+`, 0);
  deleteAll(tree, keys);
  tree.checkValid();
  expect(tree.keysArray()).toEqual(keys.map((key) => `${key}+`));
});
