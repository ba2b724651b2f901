/**
 * Ranges as an attempt of `Kv.transact` sees them: the store at its revision, overlaid with the writes that it has made
 * before the call.
 */

import { latin1 } from "../../protocol/base/bytes.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { Bounds } from "../base/kv-types.ts";
import type { Scope } from "../commands/scope.ts";
import type { ReadSet } from "./read-set.ts";
import type { TransactRangeOptions } from "./transact-types.ts";
import type { WriteSet } from "./write-set.ts";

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

export async function entriesIn(
  { reads, writes }: Attempt,
  scope: Scope<unknown>,
  options: TransactRangeOptions,
): Promise<Seen[]> {
  const { limit = Number.POSITIVE_INFINITY, reverse = false } = options;
  const range = keyRangeOf(scope, options);
  const own = writes.within(range);
  // Each deletion may hide a stored key.
  const hiddenMax = [...own.values()].filter((value) => value === null).length;
  const stored = await reads.scan(range, { limit: limit + hiddenMax, reverse });
  const seen: Seen[] = [];
  for (const [name, value] of stored) if (!own.has(name)) seen.push({ name, value, isStored: true });
  for (const [name, value] of own) if (value) seen.push({ name, value, isStored: false });
  return seen.sort((a, b) => (a.name < b.name === reverse ? 1 : -1)).slice(0, limit);
}

export async function countIn({ reads, writes }: Attempt, scope: Scope<unknown>, bounds: Bounds): Promise<number> {
  const range = keyRangeOf(scope, bounds);
  // What a write adds depends on whether its key is stored, so the commit must compare that key too.
  const added = Array.from(
    writes.within(range),
    async ([name, value]) => Number(value !== null) - Number((await reads.read(name)) !== null),
  );
  return (await Promise.all([reads.count(range), ...added])).reduce((sum, each) => sum + each);
}
