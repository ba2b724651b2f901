/**
 * The conditions under which a prefix still has the permanent keys of one revision, unchanged, and no others.
 *
 * A run of neighbouring permanent keys is guarded by its number of keys, which notices a deletion, and by its newest
 * revision, which notices every write. Where leased keys lie between two runs, every key there must have a lease.
 */
import type { Condition } from "../../client/commands/txn-types.ts";
import { compare } from "../../client/kv/operations.ts";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { isOneKey, type KeyRange, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import type { Change } from "./changes.ts";

export interface Guard {
  readonly conditions: readonly Condition<never>[];
  /** All keys that the conditions look at. */
  readonly keys: number;
  /** Differs after any change of the permanent keys, and if a key that the plan creates exists. */
  readonly version: string;
}

interface Run extends KeyRange {
  to: string | null;
  readonly isLeased: boolean;
  keys: number;
  newest: bigint;
}

export async function readGuard(
  kv: BytesKv,
  { prefix, changes, revision }: { prefix: Uint8Array; changes: readonly Change[]; revision?: bigint | undefined },
): Promise<Guard> {
  const whole = rangeOfPrefix(latin1(prefix));
  const runs: Run[] = [];
  const created = changes.flatMap(({ key, present }) => (present ? [] : [latin1(key)]));
  const wanted = new Set(created);
  let [previous, taken] = ["", 0];
  // Revision 0 is the empty store, which cannot be read.
  for await (const entry of revision === 0n ? [] : entriesWithLeases(kv, { prefix, revision })) {
    const [key, isLeased] = [latin1(entry.key), entry.lease !== undefined];
    let run = runs.at(-1);
    if (run?.isLeased !== isLeased) {
      const from = !run ? whole.from : isLeased ? `${previous}\0` : key;
      if (run) run.to = from;
      run = { from, to: whole.to, isLeased, keys: 0, newest: 0n };
      runs.push(run);
    }
    run.keys++;
    if (entry.modRevision > run.newest) run.newest = entry.modRevision;
    previous = key;
    if (wanted.has(key)) taken++;
  }
  if (runs.length === 0) runs.push({ ...whole, isLeased: false, keys: 0, newest: 0n });
  const sum = (some: readonly Run[]): number => some.reduce((keys, run) => keys + run.keys, 0);
  const permanent = runs.filter(({ isLeased }) => !isLeased);
  const newest = permanent.reduce((most, run) => Math.max(most, Number(run.newest)), 0);
  let next = 0;
  const createdIn = ({ to }: Run): string[] => {
    const first = next;
    while (next < created.length && (to === null || (created[next] as string) < to)) next++;
    return created.slice(first, next);
  };
  return {
    conditions: runs.flatMap((run) => conditionsOf(run, createdIn(run))),
    keys: sum(runs),
    version: `${sum(permanent)} ${newest} ${taken}`,
  };
}

function conditionsOf(run: Run, created: readonly string[]): Condition<never>[] {
  const from = bytesOf(run.from);
  const range = compare(run.to === null ? { from } : { from, to: bytesOf(run.to) });
  if (run.isLeased)
    return [range.lease("!=", null), ...created.map((key) => compare(bytesOf(key)).modRevision("=", 0n))];
  if (isOneKey(run)) return [range.modRevision("=", run.newest)];
  return [range.count("=", run.keys), range.modRevision("<", run.newest + 1n)];
}
