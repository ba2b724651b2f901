/**
 * The conditions under which a prefix still has the permanent keys that a plan has seen, unchanged, and no others.
 *
 * A run of neighbouring firm keys, with those that the plan creates, is guarded by its number of keys, which notices a
 * deletion, and by its newest revision, which notices every write. Between the runs lie loose keys: those with a lease
 * that the plan does not change and, with `only`, all others.
 */
import type { Condition } from "../../client/commands/txn-types.ts";
import { compare } from "../../client/kv/operations.ts";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { REQUEST_BYTES_MAX, TXN_COMPARED_KEYS_MAX, TXN_LIST_MAX, TXN_PARTS_MAX } from "../../protocol/base/limits.ts";
import { TYPES_NAME } from "../../protocol/config/deployed-settings.ts";
import { isOneKey, type KeyRange, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import type { Change } from "./changes.ts";
import type { Present } from "./present.ts";

/** What the encoding adds to each operation or condition, and to the request. */
const PART_BYTES = 24;
const HEAD_BYTES = 4_096;

export interface Guarded {
  readonly prefix: Uint8Array;
  readonly changes: readonly Change[];
  /** The keys that matter, if others do not. */
  readonly only: ReadonlySet<string> | null;
  /** A proposal cannot try again, so it must survive the expiry of leased keys. */
  readonly isProposed: boolean;
}

export interface Guard {
  readonly guarded: Guarded;
  readonly conditions: readonly Condition<never>[];
  /** The number of keys that the conditions look at. */
  readonly keys: number;
  /** The revision of each key that the plan relies on; 0 if it is absent. */
  readonly revisions: ReadonlyMap<string, bigint>;
}

interface Point {
  readonly name: string;
  readonly revision: bigint;
  readonly isLoose: boolean;
}

interface Run extends KeyRange {
  to: string | null;
  readonly isLoose: boolean;
  keys: number;
  newest: bigint;
}

export function guardOf(guarded: Guarded, present: Present): Guard {
  const points = pointsOf(guarded, present);
  const runs = runsOf(points, guarded).filter(({ isLoose }) => !(isLoose && guarded.only));
  // Without a key of types of its own, which a proposal always has, the settings get their meaning from above.
  const isTypedAbove = !guarded.isProposed && !present.ancestors.at(-1)?.types;
  const above = (isTypedAbove ? present.ancestors : [])
    .filter(({ folder }) => folder.length < guarded.prefix.length)
    .map(({ folder, types }) => ({ name: folder + TYPES_NAME, revision: types?.modRevision ?? 0n }));
  const firm = [...points.filter(({ isLoose }) => !isLoose), ...above];
  return {
    guarded,
    conditions: [
      ...runs.flatMap((run) => conditionsOf(run, guarded)),
      ...above.map(({ name, revision }) => compare(bytesOf(name)).modRevision("=", revision)),
    ],
    keys: runs.reduce((keys, run) => keys + run.keys, 0),
    revisions: new Map(firm.map(({ name, revision }) => [name, revision])),
  };
}

/** The present keys, the absent ones that the plan relies on, and the start of each part that was not read. */
function pointsOf({ changes, only }: Guarded, { keys, ranges }: Present): Point[] {
  const changed = new Set(changes.map(({ key }) => latin1(key)));
  const absent = new Set(only ?? changed);
  const points = keys.map(({ name, revision, isLeased }): Point => {
    absent.delete(name);
    return { name, revision, isLoose: only?.has(name) === false || (isLeased && !changed.has(name)) };
  });
  for (const name of absent) points.push({ name, revision: 0n, isLoose: false });
  for (const { to } of ranges.slice(0, -1)) points.push({ name: to as string, revision: 0n, isLoose: true });
  return points.sort((a, b) => (a.name < b.name ? -1 : 1));
}

function runsOf(points: readonly Point[], { prefix, only }: Guarded): Run[] {
  const whole = rangeOfPrefix(latin1(prefix));
  const runs: Run[] = [];
  let afterPrevious = whole.from;
  for (const { name, revision, isLoose } of points) {
    let run = runs.at(-1);
    if (run?.isLoose !== isLoose) {
      const from = isLoose || !(run || only) ? afterPrevious : name;
      if (run) run.to = from;
      run = { from, to: whole.to, isLoose, keys: 0, newest: 0n };
      runs.push(run);
    }
    if (revision > 0n) run.keys++;
    if (revision > run.newest) run.newest = revision;
    afterPrevious = `${name}\0`;
    if (only) run.to = afterPrevious;
  }
  return runs;
}

function conditionsOf(run: Run, { isProposed }: Guarded): Condition<never>[] {
  const from = bytesOf(run.from);
  const range = compare(run.to === null ? { from } : { from, to: bytesOf(run.to) });
  const unwritten = range.modRevision("<", run.newest + 1n);
  if (run.isLoose) return [isProposed ? unwritten : range.lease("!=", null)];
  return isOneKey(run) ? [range.modRevision("=", run.newest)] : [range.count("=", run.keys), unwritten];
}

/** A key that the plan relies on and that has changed between the guards, or undefined. */
export function changedBetween({ revisions: earlier }: Guard, { revisions: later }: Guard): string | undefined {
  const differs = (name: string): boolean => (earlier.get(name) ?? 0n) !== (later.get(name) ?? 0n);
  return earlier.keys().find(differs) ?? later.keys().find(differs);
}

/** Why one transaction cannot hold the guard and its changes, or null. */
export function excessOf({ guarded: { changes }, conditions, keys }: Guard): string | null {
  if (keys > TXN_COMPARED_KEYS_MAX) return `it can guard ${TXN_COMPARED_KEYS_MAX} keys, and the prefix has ${keys}`;
  if (conditions.length > TXN_LIST_MAX) return "too many other keys lie between the settings";
  const most = TXN_PARTS_MAX - conditions.length - Math.ceil(changes.length / TXN_LIST_MAX);
  if (changes.length > most) return `it can make ${most} changes, and there are ${changes.length}`;
  const sizes = [
    ...changes.map(({ key, value }) => key.length + (value?.length ?? 0)),
    ...conditions.map(({ of }) => (of instanceof Uint8Array ? 2 * of.length : boundBytes(of))),
  ];
  const bytes = sizes.reduce((sum, size) => sum + size + PART_BYTES, HEAD_BYTES);
  return bytes > REQUEST_BYTES_MAX ? `it can have ${REQUEST_BYTES_MAX} bytes, and would have ${bytes}` : null;
}

function boundBytes(bounds: object | string): number {
  return Object.values(bounds).reduce((sum: number, bound?: Uint8Array) => sum + (bound?.length ?? 0), 0);
}
