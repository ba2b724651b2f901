/**
 * Reads the earlier state of a prefix for `kv restore`, and judges whether its source justifies a plan. A key that the
 * source lacks is deleted only if the source shows that it is complete, or the user says so.
 */

import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { TYPES_NAME } from "../../protocol/config/deployed-settings.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import type { FileTypes } from "../import/config-object.ts";
import { Extent } from "../import/extent.ts";
import type { FileEvents } from "../import/files.ts";
import { openSource } from "../import/sources.ts";
import type { Globals } from "../input/globals.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { LEASED_CHOICES, needsChoice } from "../input/leased-keys.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import type { EarlierValues, Plan } from "./changes.ts";

export interface Earlier {
  readonly values: EarlierValues;
  /** The keys of `values` that had a lease, and must not become permanent. */
  readonly expiring?: ReadonlySet<string>;
  /** How the source shows that it lacks data of the prefix, or null. */
  readonly lack: string | null;
  /** Why nobody can tell whether it does, or null. */
  readonly doubt: string | null;
  /** Only a configuration has these. */
  readonly types?: FileTypes;
  /** A key whose value may have been cut off the source, and the refusal to overwrite it. */
  readonly emptied?: { readonly key: Uint8Array; readonly text: string } | null;
}

export interface Consent {
  readonly allowIncomplete?: true;
  readonly deleteMissing?: true;
  readonly leasedKeys?: "skip" | "permanent";
  /** In seconds. */
  readonly leasedTtl?: number;
}

const UNMARKED = "the file does not say that it has all keys with the prefix, as an unedited one from kv export does";

function collector(leasedKeys: Consent["leasedKeys"]) {
  const values: EarlierValues = new Map();
  const expiring = new Set<string>();
  const add = (record: KeyValue): void => {
    const name = latin1(record.key);
    const isLeftAlone = record.lease && (leasedKeys === "skip" || !needsChoice(record));
    values.set(name, isLeftAlone ? null : record.value);
    if (record.lease && leasedKeys === undefined) expiring.add(name);
    else expiring.delete(name);
    requireHeapRoom();
  };
  return { values, expiring, add };
}

export async function earlierRevision(
  kv: BytesKv,
  prefix: Uint8Array,
  revision: bigint,
  { leasedKeys }: Consent,
): Promise<Earlier> {
  const { values, expiring, add } = collector(leasedKeys);
  for await (const entry of entriesWithLeases(kv, { prefix, revision })) add(entry);
  return { values, expiring, lack: null, doubt: null };
}

/** @throws CommandExit, QuorateError SNAPSHOT_INVALID */
export async function earlierFile(
  io: Io,
  globals: Globals,
  {
    file,
    prefix,
    formerView,
    leasedKeys,
  }: Consent & { readonly file: string; readonly prefix: Uint8Array; readonly formerView?: true | undefined },
): Promise<Earlier> {
  const start = latin1(prefix);
  const { values, expiring, add } = collector(leasedKeys);
  const seen = { extent: new Extent(), omitted: null as string | null, isProven: false };
  const repeated = new NamedKeys();
  const events: FileEvents = {
    note: (text) => writeErr(io, `kv: ${text}\n`),
    ignoresLeases: leasedKeys === "permanent",
    onEtcdRevision() {},
    onProven() {
      seen.isProven = true;
    },
    onExtent(extent) {
      seen.extent = extent;
    },
    omit(text) {
      seen.omitted = text;
    },
  };
  const source = await openSource(io, globals, file, { prefix: start, formerView });
  try {
    await source(events, async (groups) => {
      for await (const { records } of groups) {
        for (const record of records) {
          const { key, value } = record;
          const name = latin1(key);
          if (!name.startsWith(start)) continue;
          const before = values.get(name);
          const didExpire = expiring.has(name);
          add(record);
          if (before && (!sameBytes(before, value) || didExpire !== expiring.has(name))) repeated.add(key);
        }
      }
    });
  } catch (error) {
    throw error instanceof LineError ? usageError(`${error.message}; nothing was changed`) : error;
  }
  const { extent, omitted, isProven } = seen;
  if (extent.hasOverlapIn(start) || repeated.count > 0) {
    const what = repeated.count > 0 ? `several values for ${repeated}` : "exports that overlap";
    const todo = "keep only one state in it, or use kv import, where the last value wins";
    throw usageError(`the file has ${what}, so it mixes several states; ${todo}; nothing was changed`);
  }
  return {
    values,
    expiring,
    lack: omitted ?? extent.gapIn(start) ?? extent.limitIn(start),
    doubt: isProven || extent.isMarked ? null : UNMARKED,
  };
}

/** @throws CommandExit (usage) unless the source justifies the plan */
export function judgeSource(
  { lack, doubt, types, emptied, expiring }: Earlier,
  { changes, shared, blocked }: Plan,
  consent: Consent,
): void {
  const deleted = new NamedKeys();
  for (const { key, value } of changes) if (!value && !(types && latin1(key).endsWith(TYPES_NAME))) deleted.add(key);
  const refusal = (why: string, todo: string): Error => {
    const what = deleted.count > 0 ? `The restore would delete ${deleted}, so nothing` : "Nothing";
    return usageError(`${why}. ${what} was changed; ${todo}`);
  };
  if (lack !== null && !consent.allowIncomplete)
    throw refusal(lack, "use a complete source, or add --allow-incomplete to restore what it has, and delete nothing");
  if (emptied && changes.some(({ key, present }) => present?.valueBytes && sameBytes(key, emptied.key)))
    throw usageError(`${emptied.text}; nothing was changed`);
  if (blocked.count > 0) {
    const todo = "remove such settings from the file, or first make their keys permanent with kv put";
    throw usageError(`the file would change ${blocked} with a lease or TTL; ${todo}; nothing was changed`);
  }
  const leased = new NamedKeys();
  for (const { key, ttl } of changes) if (ttl === undefined && expiring?.has(latin1(key))) leased.add(key);
  if (leased.count > 0)
    throw usageError(`${leased} with a TTL or lease would not be restored; ${LEASED_CHOICES}; nothing was changed`);
  if (deleted.count === 0) return;
  if (types && shared === 0) {
    throw refusal(
      "the file has none of the present keys, so it may be the wrong one, or another command's output",
      "check --prefix; to replace all keys, restore with --keep-new first, and then without",
    );
  }
  if (doubt !== null && !consent.deleteMissing)
    throw refusal(doubt, "add --delete-missing if the file is complete, or --keep-new to delete nothing");
}
