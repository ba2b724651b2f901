/** Writes the proof of one page of a range: the pruned tree in postfix order (docs/reference/receipts.md). */
import { EMPTY } from "../base/bytes.ts";
import { Writer } from "../base/layout.ts";
import type { KeyRange } from "../store/key-ranges.ts";
import type { Tree } from "./tree.ts";
import { ITEM, type LeafRecord, PAGE_ENTRIES_MAX, RECORD_BYTES, writeRecord } from "./tree-hashes.ts";

/**
 * Maximum size of a page's keys and values, unless it has only one entry. Keys count, so that any proof stays below
 * 5 MiB.
 */
export const PAGE_BYTES_MAX = 1024 * 1024;

export interface LeafEntry extends LeafRecord {
  readonly value: Uint8Array;
}

/**
 * Proves the first entries of the range, or that it has none. The page ends earlier if it is full.
 *
 * @param entryOf returns the entry from which the leaf of a key of the tree was made
 * @param limit at least 1
 */
export function writeProof(
  tree: Tree,
  { from, to }: KeyRange,
  entryOf: (key: string) => LeafEntry,
  limit = PAGE_ENTRIES_MAX,
): Uint8Array {
  const page = new Set<string>();
  let bytes = 0;
  let lowest: string | null = null;
  let highest: string | null = null;
  for (const key of tree.keysFrom(from)) {
    lowest ??= key;
    highest = key;
    if ((to !== null && key >= to) || page.size >= Math.min(limit, PAGE_ENTRIES_MAX)) break;
    bytes += key.length + entryOf(key).value.length;
    if (page.size > 0 && bytes > PAGE_BYTES_MAX) break;
    page.add(key);
    if (`${key}\0` === to) break;
  }
  const first = lowest === from ? from : (tree.keyBelow(from) ?? lowest);
  if (first === null) return EMPTY;

  const proof = new Writer(2048);
  const record = new Uint8Array(RECORD_BYTES);
  for (const part of tree.pruned(first, highest ?? first)) {
    if (part.type === "join") proof.u8(ITEM.join);
    else if (part.type === "hash") proof.u8(ITEM.hash).rawLatin1(part.hash);
    else {
      const entry = entryOf(part.key);
      const isEntry = page.has(part.key);
      writeRecord(record, 0, entry);
      proof.u8(isEntry ? ITEM.entry : ITEM.neighbour);
      proof
        .u8(part.key.length >> 8)
        .u8(part.key.length & 255)
        .rawLatin1(part.key)
        .raw(record);
      if (isEntry) proof.bytes(entry.value);
    }
  }
  return proof.finish();
}
