/**
 * Plans manual compactions so that they fit into the free space. LevelDB compacts level by level, and deletes the input
 * tables of a step only after it has written all their replacements.
 */
import type { KeyRange } from "../base/byte-store.ts";

/**
 * The assumed overlap of a new table with the next level, in tables of `maxFileSize`. LevelDB ends an output table once
 * it overlaps ten.
 */
const NEW_OVERLAP_TABLES = 14;
/** LevelDB adds input tables to a compaction step while their total size stays below this many tables. */
const EXPANDED_TABLES = 25;

export interface ListedTable {
  readonly bytes: number;
  readonly first: Buffer;
  readonly last: Buffer;
}

export type Levels = readonly (readonly ListedTable[])[];

/**
 * Parses the property `leveldb.sstables`. A key with a quote or a backslash may be parsed incorrectly, which skews a
 * plan.
 */
export function levelsIn(listing: string): Levels {
  const byteOf = (_: string, digits: string): string => String.fromCharCode(Number.parseInt(digits, 16));
  const keyOf = (text: string): Buffer => Buffer.from(text.replace(/\\x([0-9a-f]{2})/g, byteOf), "latin1");
  return listing
    .split(/^--- level \d+ ---$/m)
    .slice(1)
    .map((level) =>
      [...level.matchAll(/^ \d+:(\d+)\['(.*?)' @ \d+ : \d+ \.\. '(.*)' @ \d+ : \d+\]$/gm)].map(
        ([, bytes, first = "", last = ""]) => ({ bytes: Number(bytes), first: keyOf(first), last: keyOf(last) }),
      ),
    );
}

/** The end key of a slice of the range that covers about `bytes` of tables. */
export function sliceEnd(levels: Levels, { from, to }: KeyRange, bytes: number): Uint8Array {
  const inside = levels.flat().filter(({ first }) => first.compare(from) > 0 && first.compare(to) < 0);
  let taken = 0;
  for (const table of inside.sort((a, b) => a.first.compare(b.first))) {
    taken += table.bytes;
    if (taken >= bytes) return table.first;
  }
  return to;
}

/** Estimates the maximum bytes written by one step of compacting the range. */
export function spaceNeeded(levels: Levels, range: KeyRange, tableBytes: number): number {
  let most = 0;
  /** The bytes that earlier steps have moved into this level. */
  let carried = 0;
  const deepest = levels.findLastIndex((tables) => overlapping(tables, range).length > 0);
  for (const [level, tables] of levels.slice(0, Math.max(1, deepest)).entries()) {
    const below = levels[level + 1] ?? [];
    const upper = level === 0 && overlapping(tables, range).length > 0 ? tables : overlapping(tables, range);
    const lower = overlapping(below, spanOf(upper, range));
    const expanded = bytesOf(overlapping(tables, spanOf([...upper, ...lower], range))) + bytesOf(lower);
    const direct = bytesOf(upper) + bytesOf(lower);
    const step = upper.length > 0 && expanded < EXPANDED_TABLES * tableBytes ? expanded : direct;
    const ofCarried = Math.min(carried + bytesOf(below), carried > 0 ? NEW_OVERLAP_TABLES * tableBytes : 0);
    most = Math.max(most, upper.length > 0 || carried > 0 ? step : 0, ofCarried);
    if (upper.length > 0 || carried > 0) carried += direct;
  }
  return most;
}

function overlapping(tables: readonly ListedTable[], { from, to }: KeyRange): ListedTable[] {
  return tables.filter(({ first, last }) => last.compare(from) >= 0 && first.compare(to) <= 0);
}

function spanOf(tables: readonly ListedTable[], { from, to }: KeyRange): KeyRange {
  const keys = [from, to, ...tables.flatMap(({ first, last }) => [first, last])].sort(Buffer.compare);
  return { from: keys[0] ?? from, to: keys.at(-1) ?? to };
}

function bytesOf(tables: readonly ListedTable[]): number {
  return tables.reduce((sum, { bytes }) => sum + bytes, 0);
}
