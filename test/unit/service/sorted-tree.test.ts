/** Deletion of many keys at once from a sorted tree. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { deleteAll, entriesIn, newTree, sortedKeys } from "../../../server/service/sorted-tree.ts";

test("deleteAll removes exactly the given keys from a sorted tree", async () => {
  const number = fc.integer({ min: 0, max: 3_000 });
  // Neighbours are deleted in one pass, and single keys need a pass each.
  const range = fc.tuple(number, fc.integer({ min: 1, max: 400 }));
  await fc.assert(
    fc.property(fc.array(range, { maxLength: 20 }), fc.array(range, { maxLength: 8 }), (held, deleted) => {
      const names = (ranges: [number, number][]): string[] => [
        ...new Set(ranges.flatMap(([from, count]) => Array.from({ length: count }, (_, at) => `${from + at}`))),
      ];
      const keys = names(held);
      const tree = newTree<number>();
      for (const key of keys) tree.set(key, Number(key));
      const gone = new Set(names(deleted).filter((key) => tree.has(key)));
      deleteAll(tree, sortedKeys([...gone]));
      tree.checkValid();
      const left = [...entriesIn(tree, { from: "", to: null, reverse: false })];
      expect(left).toEqual(sortedKeys(keys.filter((key) => !gone.has(key))).map((key) => [key, Number(key)]));
    }),
  );
});
