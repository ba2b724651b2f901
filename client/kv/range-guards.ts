/**
 * The comparisons that hold only while the ranges that an attempt of `Kv.transact` has read or counted are unchanged.
 *
 * Invariants:
 * 1. A range is unchanged if it has as many keys as at the attempt's revision, and none has a later modRevision: the
 *    second rules out changes and insertions, and then the first rules out deletions.
 * 2. Overlapping ranges are joined, so each key counts once towards `TXN_COMPARED_KEYS_MAX`.
 * 3. A range's count is compared first. So a range that has grown beyond that limit is a conflict, not a refusal.
 * 4. Of a range that was only counted, only the count is compared, because the function has seen nothing else.
 */

import { countBefore } from "../../protocol/base/binary-search.ts";
import { EMPTY } from "../../protocol/base/bytes.ts";
import { joinedRanges, type KeyRange, wireRangeOf } from "../../protocol/store/key-ranges.ts";
import { type Comparison, KEY_COUNT_TARGET, RELATIONS, TARGETS } from "../../protocol/store/store-commands.ts";
import type { Relation } from "../commands/txn-types.ts";

export class RangeGuards {
  readonly #read: KeyRange[] = [];
  readonly #keys = new Set<string>();
  readonly #counted = new Map<string, Comparison>();

  get comparedKeys(): number {
    return this.#keys.size;
  }

  /** `keys` are all keys that the store has in the range. */
  addRead(range: KeyRange, keys: Iterable<string>): void {
    this.#read.push(range);
    for (const key of keys) this.#keys.add(key);
  }

  addCount(range: KeyRange, count: number): void {
    this.#counted.set(JSON.stringify(range), comparing(range, KEY_COUNT_TARGET, "=", count));
  }

  comparisonsAt(revision: number): Comparison[] {
    const keys = [...this.#keys].sort();
    const below = (bound: string | null): number => countBefore(keys, (key) => bound === null || key < bound);
    const ofReads = joinedRanges(this.#read).flatMap((range) => [
      comparing(range, KEY_COUNT_TARGET, "=", below(range.to) - below(range.from)),
      comparing(range, TARGETS.indexOf("modRevision"), "<", revision + 1),
    ]);
    return [...this.#counted.values(), ...ofReads];
  }
}

function comparing(range: KeyRange, target: number, relation: Relation, number: number): Comparison {
  return { target, relation: RELATIONS.indexOf(relation), number, bytes: EMPTY, ...wireRangeOf(range) };
}
