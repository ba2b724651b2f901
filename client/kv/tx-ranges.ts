/**
 * Ranges as an attempt of `Kv.transact` sees them: the store at its revision, overlaid with the writes that it has made
 * before the call.
 */

import { latin1 } from "../../protocol/base/bytes.ts";
import { counterBytes } from "../../protocol/store/counters.ts";
import { type KeyRange, overlaps } from "../../protocol/store/key-ranges.ts";
import { rangeOfEntriesAfter } from "../../protocol/store/numbered-keys.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import { invalidCall } from "../base/kinds.ts";
import type { Bounds } from "../base/kv-types.ts";
import type { Scope } from "../commands/scope.ts";
import type { ReadSet } from "./read-set.ts";
import type { TransactRangeOptions } from "./transact-types.ts";
import { isIncrement, valueAfter, type Write, type WriteSet } from "./write-set.ts";

export interface Attempt {
  readonly reads: ReadSet;
  readonly writes: WriteSet;
}

/** `name` is the key with its namespace prefix, in latin1. */
interface Seen {
  readonly name: string;
  readonly value: Uint8Array;
  readonly isStored: boolean;
}

function keyRangeOf(scope: Scope<unknown>, bounds: Bounds): KeyRange {
  const { from, to } = scope.range(bounds);
  return { from: latin1(from), to: to && latin1(to) };
}

/** Null for a deletion. To know an increment's value, the attempt must read the key. */
export async function writtenValue(reads: ReadSet, { value }: Write): Promise<Uint8Array | null> {
  return isIncrement(value) ? counterBytes(valueAfter(value, await reads.read(latin1(value.key)))) : value;
}

/** Call after the read, whose revision tells which keys are too old to be the attempt's own entries. */
function refuseOwnEntries(call: string, { revision }: ReadSet, appendedTo: readonly string[], range: KeyRange): void {
  const prefix = appendedTo.find((each) => overlaps(range, rangeOfEntriesAfter(each, revision)));
  if (prefix === undefined) return;
  const why = `would miss the transaction's own entry under ${keyText(prefix)}, which has no key before the commit`;
  throw invalidCall(call, `${why}; read before tx.append()`);
}

export async function entriesIn(
  { reads, writes }: Attempt,
  scope: Scope<unknown>,
  options: TransactRangeOptions,
): Promise<Seen[]> {
  const { limit = Number.POSITIVE_INFINITY, reverse = false } = options;
  const range = keyRangeOf(scope, options);
  const own = writes.within(range);
  const { appendedTo } = writes;
  // Each deletion may hide a stored key.
  const hiddenMax = [...own.values()].filter(({ value }) => value === null).length;
  const stored = await reads.scan(range, { limit: limit + hiddenMax, reverse });
  refuseOwnEntries("tx.range", reads, appendedTo, range);
  const seen: Seen[] = [];
  for (const [name, value] of stored) if (!own.has(name)) seen.push({ name, value, isStored: true });
  const written = Array.from(own, async ([name, write]) => [name, await writtenValue(reads, write)] as const);
  for (const [name, value] of await Promise.all(written)) if (value) seen.push({ name, value, isStored: false });
  return seen.sort((a, b) => (a.name < b.name === reverse ? 1 : -1)).slice(0, limit);
}

export async function countIn({ reads, writes }: Attempt, scope: Scope<unknown>, bounds: Bounds): Promise<number> {
  const range = keyRangeOf(scope, bounds);
  const { appendedTo } = writes;
  // What a write adds depends on whether its key is stored, so the commit must compare that key too.
  const added = Array.from(
    writes.within(range),
    async ([name, { value }]) => Number(value !== null) - Number((await reads.read(name)) !== null),
  );
  const counts = await Promise.all([reads.count(range), ...added]);
  refuseOwnEntries("tx.count", reads, appendedTo, range);
  return counts.reduce((sum, each) => sum + each);
}
