/**
 * Finds the ranges that contain a key (docs/internals/store.md, "Watches"). A range that is found leaves the index
 * until its owner adds it again, so the work for a change depends on the ranges found, not on all that are watched.
 *
 * Invariants
 * 1. All ranges are sorted by their first key, then by their number.
 * 2. They are divided into chunks, none empty. The `end` of a chunk is the greatest end of its ranges.
 */

import { countBefore } from "../../../protocol/base/binary-search.ts";
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";

/** A non-empty range. `number` is unique. */
export interface OwnedRange<T> extends KeyRange {
  readonly number: number;
  readonly owner: T;
}

interface Chunk<T> {
  ranges: OwnedRange<T>[];
  end: string | null;
}

const CHUNK_RANGES_MAX = 256;

/** Whether the key is below `end`; null means unbounded. */
function reaches(end: string | null, key: string): boolean {
  return end === null || end > key;
}

function chunkOf<T>(ranges: OwnedRange<T>[]): Chunk<T> {
  let end: string | null = "";
  for (const { to } of ranges) if (end !== null && reaches(to, end)) end = to;
  return { ranges, end };
}

function isBefore(a: OwnedRange<unknown>, b: OwnedRange<unknown>): boolean {
  return a.from === b.from ? a.number < b.number : a.from < b.from;
}

export class RangeIndex<T> {
  readonly #chunks: Chunk<T>[] = [];

  get size(): number {
    return this.#chunks.reduce((sum, { ranges }) => sum + ranges.length, 0);
  }

  add(range: OwnedRange<T>): void {
    const at = this.#chunkAt(range);
    const chunk = this.#chunks[at];
    if (!chunk) {
      this.#chunks.push(chunkOf([range]));
      return;
    }
    const { ranges } = chunk;
    ranges.splice(
      countBefore(ranges, (each) => isBefore(each, range)),
      0,
      range,
    );
    if (chunk.end !== null && reaches(range.to, chunk.end)) chunk.end = range.to;
    if (ranges.length <= CHUNK_RANGES_MAX) return;
    const half = ranges.length >>> 1;
    this.#chunks.splice(at, 1, chunkOf(ranges.slice(0, half)), chunkOf(ranges.slice(half)));
  }

  delete(range: OwnedRange<T>): void {
    const at = this.#chunkAt(range);
    const ranges = this.#chunks[at]?.ranges ?? [];
    const place = countBefore(ranges, (each) => isBefore(each, range));
    if (ranges[place] !== range) return;
    this.#replace(at, ranges.toSpliced(place, 1));
  }

  /** Removes and returns the ranges that contain the key, in order. */
  take(key: string): OwnedRange<T>[] {
    const taken: OwnedRange<T>[] = [];
    const before = countBefore(this.#chunks, ({ ranges }) => (ranges[0]?.from ?? "") <= key);
    // Iterate backwards, so that removing an empty chunk does not shift those still to be searched.
    for (let at = before - 1; at >= 0; at--) {
      const chunk = this.#chunks[at] as Chunk<T>;
      if (!reaches(chunk.end, key)) continue;
      const found = chunk.ranges.filter(({ from, to }) => from <= key && reaches(to, key));
      if (found.length === 0) continue;
      this.#replace(
        at,
        chunk.ranges.filter(({ from, to }) => from > key || !reaches(to, key)),
      );
      taken.unshift(...found);
    }
    return taken;
  }

  #chunkAt(range: OwnedRange<T>): number {
    return Math.max(
      0,
      countBefore(this.#chunks, ({ ranges: [first] }) => first !== undefined && !isBefore(range, first)) - 1,
    );
  }

  #replace(at: number, ranges: OwnedRange<T>[]): void {
    if (ranges.length === 0) this.#chunks.splice(at, 1);
    else this.#chunks[at] = chunkOf(ranges);
  }
}
