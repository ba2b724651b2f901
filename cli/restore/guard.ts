/**
 * The conditions under which a prefix still has the permanent keys of one revision, unchanged, and no others.
 *
 * A run of neighbouring permanent keys, with those that the deploy creates, is guarded by its number of keys, which
 * notices a deletion, and by its newest revision, which notices every write. Between the runs lie loose keys: those
 * with a lease and, with `only`, all others.
 */
import type { Condition } from "../../client/commands/txn-types.ts";
import { compare } from "../../client/kv/operations.ts";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { isOneKey, type KeyRange, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import { readTypesKeys, typesKeyOf } from "../import/config-types.ts";
import type { Change } from "./changes.ts";

export interface Guarded {
  readonly prefix: Uint8Array;
  readonly changes: readonly Change[];
  /** The keys that matter, as latin1, if others do not. */
  readonly only?: ReadonlySet<string> | undefined;
  /** A proposal cannot try again, so it must survive the expiry of leased keys. */
  readonly isProposed?: boolean | undefined;
}

export interface Guard {
  readonly conditions: readonly Condition<never>[];
  /** All keys that the conditions look at. */
  readonly keys: number;
  /** Differs after any change of the guarded keys, and if a key that the plan creates exists. */
  readonly version: string;
}

interface Run extends KeyRange {
  to: string | null;
  readonly isLoose: boolean;
  keys: number;
  newest: bigint;
}

export async function readGuard(kv: BytesKv, guarded: Guarded, revision?: bigint): Promise<Guard> {
  const { prefix, changes, only } = guarded;
  const whole = rangeOfPrefix(latin1(prefix));
  const runs: Run[] = [];
  let previous = "";
  const runOf = (key: string, isLoose: boolean): Run => {
    let run = runs.at(-1);
    if (run?.isLoose !== isLoose) {
      const from = !run ? whole.from : isLoose ? `${previous}\0` : key;
      if (run) run.to = from;
      run = { from, to: whole.to, isLoose, keys: 0, newest: 0n };
      runs.push(run);
    }
    previous = key;
    return run;
  };
  const created = new Set(changes.flatMap(({ key, present }) => (present ? [] : [latin1(key)])));
  // The plan relies on each of these, also while it is absent.
  const wanted = [...(only ?? created)].sort().reverse();
  // Revision 0 is the empty store, which cannot be read.
  for await (const entry of revision === 0n ? [] : entriesWithLeases(kv, { prefix, revision })) {
    const key = latin1(entry.key);
    while (wanted.length > 0 && (wanted.at(-1) as string) < key) runOf(wanted.pop() as string, false);
    if (wanted.at(-1) === key) wanted.pop();
    const run = runOf(key, !created.has(key) && (entry.lease !== undefined || only?.has(key) === false));
    run.keys++;
    if (entry.modRevision > run.newest) run.newest = entry.modRevision;
  }
  for (const key of wanted.reverse()) runOf(key, false);
  const sum = (some: readonly Run[]): number => some.reduce((keys, run) => keys + run.keys, 0);
  const firm = runs.filter(({ isLoose }) => !isLoose);
  const compared = only ? firm : runs;
  // Without a key of types of its own, which a proposal always has, the settings get their meaning from above.
  const typing = guarded.isProposed ? [] : await readTypesKeys(kv, prefix, { revision: revision || undefined });
  const above = typing.at(-1)?.entry ? [] : typing.filter(({ folder }) => folder.length < prefix.length);
  const revisions = above.map(({ entry }) => entry?.modRevision ?? 0n);
  return {
    conditions: [
      ...compared.flatMap((run) => conditionsOf(run, guarded)),
      ...above.map(({ folder }, at) => compare(typesKeyOf(folder)).modRevision("=", revisions[at] ?? 0n)),
    ],
    keys: sum(compared),
    version: `${sum(firm)} ${firm.reduce((most, run) => Math.max(most, Number(run.newest)), 0)} ${revisions}`,
  };
}

function conditionsOf(run: Run, { isProposed }: Guarded): Condition<never>[] {
  const from = bytesOf(run.from);
  const range = compare(run.to === null ? { from } : { from, to: bytesOf(run.to) });
  const unwritten = range.modRevision("<", run.newest + 1n);
  if (run.isLoose) return [isProposed ? unwritten : range.lease("!=", null)];
  return isOneKey(run) ? [range.modRevision("=", run.newest)] : [range.count("=", run.keys), unwritten];
}
