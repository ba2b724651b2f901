/**
 * Finds the ranges that contain a key (docs/internals/store.md, "Watches"). A range that is found leaves the index
 * until its owner adds it again, so the work for a change depends on the ranges found, not on all that are watched.
 *
 * It is an interval tree on a treap. Invariants:
 * 1. The ranges are in order of their first key, then of their number.
 * 2. No node has a higher priority than its parent. Priorities are random, so no client can make the tree deep.
 * 3. The `end` of a node is the greatest end of the ranges in its subtree.
 */

import type { KeyRange } from "../../../protocol/store/key-ranges.ts";

/** A non-empty range. `number` is unique. */
export interface OwnedRange<T> extends KeyRange {
  readonly number: number;
  readonly owner: T;
}

interface Node<T> {
  readonly range: OwnedRange<T>;
  readonly priority: number;
  left: Tree<T>;
  right: Tree<T>;
  end: string | null;
}
type Tree<T> = Node<T> | null;

/** Small integers need no allocation. */
const PRIORITIES = 2 ** 30;

/** Whether the key is below `end`; null means unbounded. */
function reaches(end: string | null, key: string): boolean {
  return end === null || end > key;
}

function later(a: string | null, b: string | null): string | null {
  return a === null || (b !== null && a >= b) ? a : b;
}

function isBefore(a: OwnedRange<unknown>, b: OwnedRange<unknown>): boolean {
  return a.from === b.from ? a.number < b.number : a.from < b.from;
}

function linked<T>(node: Node<T>, left: Tree<T>, right: Tree<T>): Node<T> {
  node.left = left;
  node.right = right;
  node.end = node.range.to;
  if (left) node.end = later(node.end, left.end);
  if (right) node.end = later(node.end, right.end);
  return node;
}

/** All of `low` must be before all of `high`. */
function merged<T>(low: Tree<T>, high: Tree<T>): Tree<T> {
  if (!low || !high) return low ?? high;
  if (low.priority >= high.priority) return linked(low, low.left, merged(low.right, high));
  return linked(high, merged(low, high.left), high.right);
}

function inserted<T>(tree: Tree<T>, node: Node<T>): Node<T> {
  if (!tree) return node;
  tree.end = later(tree.end, node.range.to);
  if (isBefore(node.range, tree.range)) {
    const left = inserted(tree.left, node);
    tree.left = left;
    return left.priority > tree.priority ? linked(left, left.left, linked(tree, left.right, tree.right)) : tree;
  }
  const right = inserted(tree.right, node);
  tree.right = right;
  return right.priority > tree.priority ? linked(right, linked(tree, tree.left, right.left), right.right) : tree;
}

function without<T>(tree: Tree<T>, range: OwnedRange<T>): Tree<T> {
  if (!tree) return null;
  const { left, right } = tree;
  if (tree.range === range) return merged(left, right);
  if (isBefore(range, tree.range)) return linked(tree, without(left, range), right);
  return linked(tree, left, without(right, range));
}

/** Moves the ranges that contain the key to `taken`. */
function withoutKey<T>(tree: Tree<T>, key: string, taken: OwnedRange<T>[]): Tree<T> {
  if (!tree || !reaches(tree.end, key)) return tree;
  const { range } = tree;
  const before = taken.length;
  const left = withoutKey(tree.left, key, taken);
  const hasBegun = range.from <= key;
  const contains = hasBegun && reaches(range.to, key);
  if (contains) taken.push(range);
  const right = hasBegun ? withoutKey(tree.right, key, taken) : tree.right;
  if (contains) return merged(left, right);
  return taken.length === before ? tree : linked(tree, left, right);
}

function sizeOf(tree: Tree<unknown>): number {
  return tree ? 1 + sizeOf(tree.left) + sizeOf(tree.right) : 0;
}

export class RangeIndex<T> {
  #root: Tree<T> = null;

  get size(): number {
    return sizeOf(this.#root);
  }

  add(range: OwnedRange<T>): void {
    const priority = Math.floor(Math.random() * PRIORITIES);
    this.#root = inserted(this.#root, { range, priority, left: null, right: null, end: range.to });
  }

  delete(range: OwnedRange<T>): void {
    this.#root = without(this.#root, range);
  }

  /** Removes and returns the ranges that contain the key, in order. */
  take(key: string): OwnedRange<T>[] {
    const taken: OwnedRange<T>[] = [];
    this.#root = withoutKey(this.#root, key, taken);
    return taken;
  }
}
