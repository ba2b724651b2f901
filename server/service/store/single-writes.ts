/**
 * etcd's rule against changing a key twice in a transaction, from level 4 on. A key must not be put twice, nor put and
 * deleted, except that a later inner transaction may delete what an earlier one has put. The two branches may change
 * the same keys, and deletions may overlap. The rule does not depend on the state.
 *
 * Invariant: if an accepted transaction changes a key twice, it first puts the key and then deletes it.
 */

import { countBefore } from "../../../protocol/base/binary-search.ts";
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";
import { listWrites } from "../../../protocol/store/operations.ts";
import { refuse } from "./refusal.ts";
import type { Step, Transaction } from "./steps.ts";

/** All possible writes of some steps, in all nested branches. */
interface Writes {
  readonly puts: ReadonlySet<string>;
  readonly deletions: KeyRangeUnion;
}

/** @throws Refusal */
export function requireSingleWrites({ success, failure }: Transaction): void {
  writesOf(success);
  writesOf(failure);
}

function writesOf(steps: readonly Step[]): Writes {
  const puts = new Set<string>();
  const deletions = new KeyRangeUnion();
  const add = (keys: Iterable<string>): void => {
    for (const key of keys) {
      if (puts.has(key) || deletions.has(key)) {
        refuse("DUPLICATE_KEY", "the transaction would put a key twice, or put and delete it");
      }
      puts.add(key);
    }
  };
  const topLevel = steps.filter((step) => step.type !== "transaction").map(listWrites);
  // The loop order implements the rule: top-level deletions conflict with all puts, but nested deletions only with
  // top-level puts and those of later nested transactions.
  for (const writes of topLevel) for (const range of writes.deletions) deletions.add(range);
  for (const step of steps) {
    if (step.type !== "transaction") continue;
    const branches = [writesOf(step.success), writesOf(step.failure)];
    add(new Set(branches.flatMap((branch) => [...branch.puts])));
    for (const branch of branches) for (const range of branch.deletions.ranges) deletions.add(range);
  }
  for (const writes of topLevel) add(writes.puts.map(({ key }) => key));
  return { puts, deletions };
}

/** A set of keys as sorted, disjoint ranges. Ranges that overlap or touch are joined. */
class KeyRangeUnion {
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

  #firstEndingFrom(key: string): number {
    return countBefore(this.#ranges, ({ to }) => to !== null && to < key);
  }
}
