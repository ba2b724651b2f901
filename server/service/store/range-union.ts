/** A set of keys that consists of ranges. Ranges that overlap or touch each other are joined, so the ranges stay sorted and separate. */
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";

export class KeyRangeUnion {
  readonly #ranges: KeyRange[] = [];

  get ranges(): readonly KeyRange[] {
    return this.#ranges;
  }

  add({ from, to }: KeyRange): void {
    if (to !== null && to <= from) return;
    const ranges = this.#ranges;
    const begin = this.#firstEndingFrom(from);
    let end = begin;
    let first = from;
    let last = to;
    for (let next = ranges[end]; next && (to === null || next.from <= to); next = ranges[++end]) {
      if (next.from < first) first = next.from;
      if (last !== null && (next.to === null || next.to > last)) last = next.to;
    }
    ranges.splice(begin, end - begin, { from: first, to: last });
  }

  has(key: string): boolean {
    const range = this.#ranges[this.#firstEndingFrom(`${key}\0`)];
    return range !== undefined && range.from <= key;
  }

  /** Returns the index of the first range that ends at `key` or later. */
  #firstEndingFrom(key: string): number {
    let low = 0;
    let high = this.#ranges.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const end = this.#ranges[middle]?.to ?? null;
      if (end === null || end >= key) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
