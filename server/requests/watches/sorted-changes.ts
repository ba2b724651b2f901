/**
 * The changes of consecutive revisions, sorted by key (docs/internals/store.md, "Watches"). Without it, each of many
 * narrow watches would examine all changes of a large write. It holds only the history's own key strings, and numbers.
 */
import { partitionPoint } from "../../../protocol/base/binary-search.ts";
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";
import type { StoreHistory } from "../../service/store/contract.ts";

/** No revision is added beyond this weight. */
export const SORTED_WEIGHT_MAX = 32_768;

/** The relative time that examining a change takes, because long keys are slow to compare. */
export function weightOf(key: string): number {
  return 1 + (key.length >>> 8);
}

export class SortedChanges {
  readonly after: number;
  readonly upTo: number;
  /** By *offset*: a change's position among those after `after`. */
  readonly #keys: string[] = [];
  readonly #revisions: number[] = [];
  /** The offsets, in key order. */
  readonly #order: number[];

  constructor(history: StoreHistory, after: number) {
    const [keys, revisions] = [this.#keys, this.#revisions];
    this.after = after;
    this.upTo = history.revision;
    let weight = 0;
    for (const { key, revision } of history.changes(after)) {
      if (weight >= SORTED_WEIGHT_MAX && revision !== revisions.at(-1)) {
        this.upTo = revision - 1;
        break;
      }
      keys.push(key);
      revisions.push(revision);
      weight += weightOf(key);
    }
    this.#order = keys.map((_, offset) => offset);
    this.#order.sort((a, b) => ((keys[a] as string) < (keys[b] as string) ? -1 : 1));
  }

  /**
   * The offsets of the changes in these ranges and after this revision, ascending. Null if there are so many that
   * reading the history in order is as fast.
   */
  find(ranges: readonly KeyRange[], after: number): Uint32Array | null {
    const { length } = this.#order;
    const first = partitionPoint(0, length, (offset) => (this.#revisions[offset] as number) <= after);
    const placeOf = (key: string): number =>
      partitionPoint(0, length, (place) => (this.#keys[this.#order[place] as number] as string) < key);
    const offsets: number[] = [];
    let left = (length - first) / 4;
    for (const { from, to } of ranges) {
      const [start, end] = [placeOf(from), to === null ? length : placeOf(to)];
      left -= 1 + end - start;
      if (left < 0) return null;
      for (const offset of this.#order.slice(start, end)) if (offset >= first) offsets.push(offset);
    }
    return Uint32Array.from(offsets).sort();
  }
}
