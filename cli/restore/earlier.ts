/** An earlier revision or a backup as the source of a plan. */

import { entriesWithLeases } from "../../admin/reads/entries-with-leases.ts";
import type { Source } from "../../apps/restore/index.ts";
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { latin1, sameBytes } from "../../protocol/base/bytes.ts";
import type { BytesKv } from "../cluster/session.ts";
import { Extent } from "../import/extent.ts";
import type { FileEvents } from "../import/files.ts";
import { openSource } from "../import/sources.ts";
import type { Globals } from "../input/globals.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { needsChoice } from "../input/leased-keys.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { NamedKeys } from "../terminal/named-keys.ts";

export interface Consent {
  readonly allowIncomplete?: true;
  readonly deleteMissing?: true;
  readonly leasedKeys?: "skip" | "permanent";
  /** In seconds. */
  readonly leasedTtl?: number;
}

const UNMARKED = "the file does not say that it has all keys with the prefix, as an unedited one from kv export does";

function collector(leasedKeys: Consent["leasedKeys"]) {
  const values = new Map<string, Uint8Array | null>();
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
): Promise<Source> {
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
): Promise<Source> {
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
