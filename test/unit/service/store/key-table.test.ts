/** The table of all keys, compared with a Map, while keys are added, deleted, written again and removed. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { KeyTable } from "../../../../server/service/store/key-table.ts";
import { byteOrder } from "../fixtures.ts";

const ALL = { from: "", to: null, reverse: false } as const;
const KEYS = 1_500;

test("the in-memory key index (KeyTable) gives each key its own slot, and its range scans match a Map model", async () => {
  const action = fc.constantFrom("put", "delete", "remove", "look");
  const key = fc.integer({ min: 0, max: KEYS - 1 });
  // An action concerns many keys, because `settle` moves keys that are neighbours together.
  const step = fc.record({
    action,
    first: key,
    count: fc.constantFrom(1, 50, KEYS),
    next: fc.constantFrom(1, 7, 1_001),
  });
  const property = fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
    const table = new KeyTable();
    const model = new Map<string, { readonly slot: number; exists: boolean }>();
    for (const { action, first, count, next } of steps) {
      for (let index = 0; index < count; index++) {
        const name = `key ${(first + index * next) % KEYS}`;
        const known = model.get(name);
        if (table.slot(name) !== known?.slot) throw new Error(`${name} has slot ${table.slot(name)}`);
        if (action === "put") {
          if (!known) model.set(name, { slot: table.add(name), exists: true });
          else if (!known.exists) {
            table.revive(known.slot);
            known.exists = true;
          }
        } else if (action === "delete" && known?.exists) {
          table.retire(known.slot);
          known.exists = false;
        } else if (action === "remove" && known) {
          table.remove(known.slot);
          model.delete(name);
        }
      }
      // Long arrays are compared as texts, because this is much faster.
      const sorted = [...model].sort(([a], [b]) => byteOrder(a, b));
      const textOf = (entries: typeof sorted): string =>
        entries.map(([name, { slot }]) => `${name},${slot}`).join("\n");
      expect([...table.range(ALL)].join("\n")).toBe(textOf(sorted.filter(([, { exists }]) => exists)));
      expect([...table.rangeWithDeleted(ALL)].join("\n")).toBe(textOf(sorted));
      expect(new Set(sorted.map(([, { slot }]) => slot)).size).toBe(sorted.length);
    }
  });
  await fc.assert(property, { numRuns: 30 });
});

test.each(["add", "remove"])("the empty key has no slot after a lookup of another key and one %s", (action) => {
  const table = new KeyTable();
  const gone = table.add("gone");
  const kept = table.add("kept");
  expect(table.slot("kept")).toBe(kept);
  if (action === "add") table.add("new");
  else table.remove(gone);
  expect(table.slot("")).toBeUndefined();
});
