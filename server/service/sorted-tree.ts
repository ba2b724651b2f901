/** Sorted maps with latin1 keys in byte order, based on the sorted-btree package. */
import sortedBtree, * as exported from "sorted-btree";
import { compareLatin1 } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";

export type Tree<V> = sortedBtree.default<string, V>;
type TreeClass = typeof sortedBtree.default;

// The package is built as CommonJS. Its default import is the module object in Node, and the class itself in bundlers
// and test runners.
const imported: unknown = sortedBtree;
const BTree = (
  typeof imported === "function" ? imported : (imported as { readonly default: unknown }).default
) as TreeClass;

export function newTree<V>(): Tree<V> {
  return new BTree<string, V>(undefined, compareLatin1);
}

/** The package exports its node classes without types. */
const { BNode, BNodeInternal, sumChildSizes } = exported as unknown as {
  BNode: new (keys: string[], values: unknown[]) => object;
  BNodeInternal: new (children: object[], size: number) => object;
  sumChildSizes(children: object[]): number;
};
/** Of at most 32, so that the next insertions split no node. */
const BUILT_NODE_SIZE = 26;

/**
 * A tree that maps `keys[index]` to each of `indexes`, which must be in key order. The package's `bulkLoad` needs keys
 * and values as sorted arrays, which would not fit into a nearly full heap.
 */
export function buildTree(keys: readonly string[], indexes: Uint32Array): Tree<number> {
  return buildFromLeaves(indexes.length, (from, to) => {
    const values = new Array<number>(to - from);
    for (let at = from; at < to; at++) values[at - from] = indexes[at] as number;
    return new BNode(
      values.map((index) => keys[index] as string),
      values,
    );
  });
}

/** A tree of `values`, which must be in the order of their distinct keys. */
export function buildTreeOf<V>(values: readonly V[], keyOf: (value: V) => string): Tree<V> {
  return buildFromLeaves(values.length, (from, to) => {
    const part = values.slice(from, to);
    return new BNode(part.map(keyOf), part);
  });
}

function buildFromLeaves<V>(count: number, buildLeaf: (from: number, to: number) => object): Tree<V> {
  let nodes = buildLevel(count, buildLeaf);
  while (nodes.length > 1) {
    const below = nodes;
    nodes = buildLevel(below.length, (from, to) => {
      const children = below.slice(from, to);
      return new BNodeInternal(children, sumChildSizes(children));
    });
  }
  return Object.assign(newTree<V>(), nodes[0] && { _root: nodes[0] });
}

/** Divides `count` children evenly among nodes. */
function buildLevel(count: number, buildNode: (from: number, to: number) => object): object[] {
  const length = Math.ceil(count / BUILT_NODE_SIZE);
  const boundary = (node: number): number => Math.floor((node * count) / length);
  return Array.from({ length }, (_, node) => buildNode(boundary(node), boundary(node + 1)));
}

const DELETE = { delete: true };
const END = { break: 0 };

export function sortedKeys(keys: readonly string[]): string[] {
  return [...keys].sort(compareLatin1);
}

/** Deletes sorted keys, which must all exist. Runs of adjacent keys are deleted in bulk. */
export function deleteAll<V>(
  tree: Tree<V>,
  sorted: readonly string[],
  deleted: (key: string, value: V) => void = () => {},
): void {
  const last = sorted.at(-1) ?? "";
  for (let at = 0; at < sorted.length;) {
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

/**
 * Like a forward `entriesIn`, but much faster, because it does not compare each key. Stops when `visit` returns false.
 */
export function visitRange<V>(
  tree: Tree<V>,
  { from, to }: { readonly from: string; readonly to: string | null },
  visit: (key: string, value: V) => boolean,
): void {
  const last = to ?? tree.maxKey();
  if (last === undefined || last < from) return;
  tree.forRange(from, last, to === null, (key, value) => (visit(key, value) ? undefined : END));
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
