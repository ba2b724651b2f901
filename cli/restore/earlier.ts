/**
 * Reads the earlier state of a prefix for `kv restore`, and judges whether its source justifies a plan. A key that the
 * source lacks is deleted only if nothing in the source says that it may be incomplete.
 */
import { latin1 } from "../../protocol/base/bytes.ts";
import { isPolicyKey } from "../../protocol/governance/rules.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import { emptyingWarning, INERT_POLICY } from "../import/arrival.ts";
import { Extent, MIXTURE } from "../import/extent.ts";
import type { FileEvents } from "../import/files.ts";
import { NamedKeys } from "../import/named-keys.ts";
import { openSource } from "../import/sources.ts";
import type { Globals } from "../input/globals.ts";
import { LineError } from "../input/jsonl.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import type { EarlierValues, Plan } from "./changes.ts";

export interface Earlier {
  readonly values: EarlierValues;
  /** Why the source may lack keys with the prefix, or null. */
  readonly lack: string | null;
  /** Why the values may come from more than one state, or null. */
  readonly mixture: string | null;
  /** A marked file states its range and its end, but its values may have been edited. */
  readonly trust: "proven" | "marked" | "configuration" | "none";
  /** The source is from etcdctl and all its values are empty, as with `--keys-only`. */
  readonly isKeysOnly: boolean;
}

export async function earlierRevision(kv: BytesKv, prefix: Uint8Array, revision: bigint): Promise<Earlier> {
  const values: EarlierValues = new Map();
  for await (const { key, value, lease } of entriesWithLeases(kv, { prefix, revision }))
    values.set(latin1(key), lease ? null : value);
  return { values, lack: null, mixture: null, trust: "proven", isKeysOnly: false };
}

/** @throws CommandExit, QuorateError SNAPSHOT_INVALID */
export async function earlierFile(
  io: Io,
  globals: Globals,
  { file, prefix, keepNew }: { readonly file: string; readonly prefix: Uint8Array; readonly keepNew: boolean },
): Promise<Earlier> {
  const start = latin1(prefix);
  const values: EarlierValues = new Map();
  const seen = {
    extent: new Extent(),
    omitted: null as string | null,
    isEtcd: false,
    hasValue: false,
    isProven: false,
  };
  const repeated = new NamedKeys();
  const events: FileEvents = {
    note: (text) => writeErr(io, `kv: ${text}\n`),
    onEtcdRevision() {
      seen.isEtcd = true;
    },
    onProven() {
      seen.isProven = true;
    },
    onExtent(extent) {
      seen.extent = extent;
    },
    omit(text) {
      if (!keepNew) throw usageError(`${text}, or add --keep-new; nothing was changed`);
      seen.omitted = text;
    },
  };
  const source = await openSource(io, globals, file, { prefix: start });
  try {
    await source(events, async (groups) => {
      for await (const { records } of groups) {
        for (const { key, value, lease } of records) {
          seen.hasValue ||= value.length > 0;
          const name = latin1(key);
          if (!name.startsWith(start)) continue;
          if (values.has(name)) repeated.add(key);
          values.set(name, lease ? null : value);
        }
      }
    });
  } catch (error) {
    throw error instanceof LineError ? usageError(`${error.message}; nothing was changed`) : error;
  }
  const { extent, omitted, isEtcd, hasValue, isProven } = seen;
  return {
    values,
    lack: omitted ?? extent.gapIn(start) ?? extent.limitIn(start),
    mixture: extent.mixtureIn(start) ?? (repeated.count > 0 ? `the file repeats ${repeated}, ${MIXTURE}` : null),
    trust: isProven ? "proven" : extent.isMarked ? "marked" : "none",
    isKeysOnly: isEtcd && !hasValue,
  };
}

/**
 * Returns the warnings about changes that may rest on a wrong source.
 * @throws CommandExit (usage) if they would destroy data
 */
export function judgeSource({ lack, mixture, trust, isKeysOnly }: Earlier, { changes, shared }: Plan): string[] {
  const [deleted, emptied] = [new NamedKeys(), new NamedKeys()];
  for (const { key, value, present } of changes) {
    if (!value) deleted.add(key);
    else if (value.length === 0 && present?.valueBytes) emptied.add(key);
  }
  if (lack !== null && deleted.count > 0) {
    const todo = "use a complete export of the prefix, or add --keep-new to delete nothing";
    throw usageError(`${lack}. The restore would delete ${deleted}, so nothing was changed; ${todo}`);
  }
  if (trust === "configuration" && deleted.count > 0 && shared === 0) {
    const why = "the file has none of the present keys, so it may be the wrong one, or another command's output";
    const todo = "check --prefix; to replace all keys, restore with --keep-new first, and then without";
    throw usageError(`${why}. The restore would delete ${deleted}, so nothing was changed; ${todo}`);
  }
  if (isKeysOnly && emptied.count > 0) {
    const todo = "write the file without --keys-only, or use kv import if the values are meant to be empty";
    throw usageError(`the restore would empty ${emptied}, so nothing was changed; ${todo}`);
  }
  const warnings = [lack, mixture].filter((text) => text !== null);
  if (changes.some(({ key, value }) => value && isPolicyKey(latin1(key)))) warnings.push(`restored ${INERT_POLICY}`);
  if (trust === "none" && deleted.count > 0) {
    const why = "the file does not say that it has all keys with the prefix, as one from kv export does";
    warnings.push(`${why}; the restore deletes ${deleted} that it lacks, unless you add --keep-new`);
  }
  if (trust === "configuration" && deleted.count > 0)
    warnings.push(`the restore deletes ${deleted} that the file lacks, unless you add --keep-new`);
  if (trust !== "proven" && emptied.count > 0) warnings.push(emptyingWarning("restore", `${emptied.first}`));
  return warnings;
}
