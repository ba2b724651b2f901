/**
 * Checks a proof against a signed root (protocol section 12). It relies on one fact about a signed tree: its leaves are
 * in key order. For one page of a range it accepts exactly one proof, the one that `writeProof` makes. It does not
 * import the tree, so that readers need not load it.
 */
import { type Digest, latin1 } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { KEY_BYTES_MAX } from "../base/limits.ts";
import type { KeyRange } from "../store/key-ranges.ts";
import {
  DEPTH_MAX,
  emptyRoot,
  HASH_BYTES,
  type Hasher,
  ITEM,
  type LeafRecord,
  leafHash,
  nodeHash,
  PAGE_ENTRIES_MAX,
  RECORD_BYTES,
  readRecord,
} from "./tree-hashes.ts";

export interface ProvenEntry extends LeafRecord {
  readonly key: string;
  /** Shares the memory of the proof. */
  readonly value: Uint8Array;
}

export interface ProvenPage {
  /** All entries of the range below `next`, ascending. */
  readonly entries: readonly ProvenEntry[];
  /** The key with which the next page begins, or null if the range has no more keys. */
  readonly next: string | null;
}

/** Consecutive leaves of the tree. */
export interface ShownLeaves {
  /** `value` is null for a leaf that only marks the range boundary. */
  readonly leaves: readonly (LeafRecord & { readonly key: string; readonly value: Uint8Array | null })[];
  /** Whether the tree has more keys before the first leaf, and after the last one. */
  readonly hidesBefore: boolean;
  readonly hidesAfter: boolean;
}

function check(condition: unknown, cause: string): asserts condition {
  if (!condition) throw new Malformed(cause);
}

/**
 * Returns the leaves that the proof shows, if it leads to the root. Use `checkProof` to verify that a range is
 * complete.
 *
 * @throws Malformed with a readable cause
 */
export function readProof(hasher: Hasher, proof: Uint8Array, root: Digest): ShownLeaves {
  let at = 0;
  const take = (length: number): Uint8Array => {
    check(length <= proof.length - at, "the proof is truncated");
    at += length;
    return proof.subarray(at - length, at);
  };
  const number = (length: number): number => take(length).reduce((sum, byte) => sum * 256 + byte, 0);
  const subtrees: { hash: Digest; hidden: boolean }[] = [];
  const leaves: ShownLeaves["leaves"][number][] = [];
  let before = 0;
  let after = 0;
  while (at < proof.length) {
    const item = number(1);
    if (item === ITEM.join) {
      const right = subtrees.pop();
      const left = subtrees.pop();
      check(left && right, "the proof refers to a missing subtree");
      check(!left.hidden || !right.hidden, "the proof is not minimal: two sibling subtrees are both given as hashes");
      subtrees.push({ hash: nodeHash(hasher, left.hash, right.hash), hidden: false });
    } else if (item === ITEM.hash) {
      subtrees.push({ hash: latin1(take(HASH_BYTES)), hidden: true });
      if (leaves.length === 0) before++;
      else after++;
      check(Math.max(before, after) <= DEPTH_MAX, "the proof exceeds the maximum tree depth");
    } else {
      check(item === ITEM.neighbour || item === ITEM.entry, "the proof has an unknown item");
      check(after === 0, "the proof hides keys between two leaves");
      check(leaves.length < PAGE_ENTRIES_MAX + 2, "the proof has too many leaves");
      const key = latin1(take(number(2)));
      check(key.length > 0 && key.length <= KEY_BYTES_MAX, "a key in the proof is empty or too long");
      const record = readRecord(take(RECORD_BYTES));
      check(record, "a number in the proof is too large");
      const value = item === ITEM.entry ? take(number(4)) : null;
      check(value === null || hasher.sha256(value) === record.valueHash, "a value does not match its hash");
      subtrees.push({ hash: leafHash(hasher, key, record), hidden: false });
      leaves.push({ key, value, ...record });
    }
  }
  check(subtrees.length <= 1, "the proof has more than one root");
  check((subtrees[0]?.hash ?? emptyRoot(hasher)) === root, "the proof does not lead to the signed root");
  return { leaves, hidesBefore: before > 0, hidesAfter: after > 0 };
}

/**
 * Returns the first page of the range. The range must come from the reader, never from the answer, and must be inside
 * the range of the head that names the root.
 *
 * @throws Malformed with a readable cause
 */
export function checkProof(hasher: Hasher, proof: Uint8Array, root: Digest, { from, to }: KeyRange): ProvenPage {
  const { leaves, hidesBefore, hidesAfter } = readProof(hasher, proof, root);
  const first = leaves[0];
  if (hidesBefore) check(first && first.key <= from, "the proof may hide keys at the beginning of the range");
  const lower = first && first.key < from ? first : undefined;
  const rest = leaves.slice(lower ? 1 : 0);
  const upper = rest.at(-1)?.value === null ? rest.pop() : undefined;
  const entries = rest.map(({ value, ...leaf }): ProvenEntry => {
    check(value, "the proof lacks a value");
    return { value, ...leaf };
  });
  const isBelowEnd = (key: string): boolean => to === null || key < to;
  const last = entries.at(-1);
  const fillsRange = last !== undefined && !isBelowEnd(`${last.key}\0`);
  if (hidesAfter) check(upper || fillsRange, "the proof may hide keys at the end of the range");
  const next = upper && isBelowEnd(upper.key) ? upper.key : null;
  if (next !== null) check(last, "the page has no entry, although the range has more keys");
  const needless =
    (lower && (lower.value !== null || (leaves[1] && leaves[1].key <= from))) ||
    (last && !isBelowEnd(last.key)) ||
    (upper && fillsRange) ||
    entries.length > PAGE_ENTRIES_MAX;
  check(!needless, "the proof contains more keys than were requested");
  return { entries, next };
}
