/** Sorted maps with latin1 keys in byte order, based on the sorted-btree package. */
import sortedBtree from "sorted-btree";
import { assert } from "../../protocol/base/errors.ts";

export type Tree<V> = sortedBtree.default<string, V>;
type TreeClass = typeof sortedBtree.default;

// The package is built as CommonJS. Its default import is the module object in Node, and the class itself in bundlers and test runners.
const imported: unknown = sortedBtree;
const BTree = (
  typeof imported === "function" ? imported : (imported as { readonly default: unknown }).default
) as TreeClass;

function byteOrder(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function newTree<V>(): Tree<V> {
  return new BTree<string, V>(undefined, byteOrder);
}

const DELETE = { delete: true };
const END = { break: 0 };

export function sortedKeys(keys: readonly string[]): string[] {
  return [...keys].sort(byteOrder);
}

/** Deletes sorted keys, which must all exist. Runs of adjacent keys are deleted in bulk. */
export function deleteAll<V>(
  tree: Tree<V>,
  sorted: readonly string[],
  deleted: (key: string, value: V) => void = () => {},
): void {
  const last = sorted.at(-1) ?? "";
  for (let at = 0; at < sorted.length; ) {
    const begin = at;
    tree.editRange(sorted[at] as string, last, true, (key, value) => {
      if (key !== sorted[at]) return END;
      at += 1;
      deleted(key, value);
      return DELETE;
    });
    assert(at > begin, "a deleted key is in the tree");
  }
}

/** The entries with from <= key < to. A null `to` means no upper bound. */
export function* entriesIn<V>(
  tree: Tree<V>,
  { from, to, reverse }: { readonly from: string; readonly to: string | null; readonly reverse: boolean },
): Generator<readonly [key: string, value: V]> {
  // The tree's reverse iterator does not work on an empty tree.
  if (tree.isEmpty) return;
  const pairs = reverse ? tree.entriesReversed(to ?? undefined, undefined, true) : tree.entries(from);
  for (const pair of pairs) {
    if (reverse ? pair[0] < from : to !== null && pair[0] >= to) return;
    yield pair;
  }
}

/** Merges two sorted sequences. For a key in both, `first` wins. */
export function* merged<V>(
  first: Iterable<readonly [key: string, value: V]>,
  second: Iterable<readonly [key: string, value: V]>,
  reverse: boolean,
): Generator<readonly [key: string, value: V]> {
  const others = first[Symbol.iterator]();
  let other = others.next();
  for (const entry of second) {
    while (!other.done && (reverse ? other.value[0] > entry[0] : other.value[0] < entry[0])) {
      yield other.value;
      other = others.next();
    }
    if (!other.done && other.value[0] === entry[0]) continue;
    yield entry;
  }
  for (; !other.done; other = others.next()) yield other.value;
}

/** The first `count` wanted elements of a sorted list that are above `after`. */
export function firstAbove(
  sorted: readonly string[],
  after: string,
  count: number,
  wanted: (key: string) => boolean,
): string[] {
  const found: string[] = [];
  for (const key of sorted) if (key > after && wanted(key) && found.push(key) === count) break;
  return found;
}
