/**
 * The initial entries of a cluster founded from a snapshot: the newest version and stamp of each key, in key order and
 * in the format of levels 0 and 1. History is omitted (docs/internals/store.md, "History"). The level is included, and
 * so is the old lease id counter, so that clients cannot choose those ids.
 */

import { copyOf } from "../../protocol/base/bytes.ts";
import { Writer } from "../../protocol/base/layout.ts";
import { LEVEL_ENTRY, SINCE } from "../../protocol/base/levels.ts";
import { STAMP_BYTES } from "../../protocol/store/stamp.ts";
import { numberName, SERVICE_SPACE } from "../service/state.ts";
import { CountedEntries } from "../service/store/counted-entries.ts";
import {
  BASE_HEADER_BYTES,
  LEASE_BYTES,
  LEASE_SPACE,
  SUMMARY_SPACE,
  writeBase,
  writeSummary,
} from "../service/store/entries.ts";
import { LeaseTable } from "../service/store/lease-table.ts";
import { Leases } from "../service/store/leases.ts";
import type { Entry } from "./image-file.ts";
import { type RestoredClusters, RestoredLeases } from "./restored-leases.ts";
import type { ScratchState } from "./scratch-state.ts";
import type { SnapshotContents } from "./verify.ts";

/** The parts of a verified snapshot that a founding reads. */
export interface Origin {
  readonly summary: { readonly level: number; readonly revision: number };
  readonly contents: Pick<SnapshotContents, "keys">;
  readonly state: Pick<ScratchState, "get" | "entries">;
}

interface Options {
  /** The level with which the caller replaces the snapshot's. */
  readonly newLevel?: number | undefined;
  readonly revisionOffset: number;
  /** The keys that the caller writes itself. */
  readonly written?: ReadonlySet<string>;
  /** Without this, the keys with a lease are left out. */
  readonly leases?: RestoredClusters | undefined;
  /** With this or `leases`, the keys of locks that have no lease are created anew. */
  readonly orphans?: RestoredClusters | undefined;
}

const UNCHANGED = { set: () => undefined, delete: () => undefined };

/**
 * The first entry is the store's revision plus `revisionOffset`. Values are read on demand, so the state must stay
 * open.
 */
export async function newestEntries(origin: Origin, options: Options): Promise<Generator<Entry>> {
  const { newLevel = origin.summary.level } = options;
  const leases = new LeaseTable(UNCHANGED);
  if (options.leases || newLevel >= SINCE.protectedLeases) {
    for await (const [name, value] of origin.state.entries(LEASE_SPACE)) {
      if (!Leases.owns(name)) break;
      leases.load(name, value);
    }
  }
  return generateEntries(origin, options, leases);
}

function* generateEntries(
  { summary: { level, revision: last }, contents, state }: Origin,
  options: Options,
  oldLeases: LeaseTable,
): Generator<Entry> {
  const { newLevel = level, revisionOffset, written = new Set() } = options;
  const get = (name: string): Uint8Array | undefined => state.get(name);
  const revision = last + revisionOffset;
  const clusters = options.leases ?? options.orphans;
  const keepsLeases = options.leases !== undefined;
  const leases = clusters && new RestoredLeases(oldLeases, clusters, { keys: contents.keys(), revision, keepsLeases });
  const counted = new CountedEntries({ ...UNCHANGED, get });
  counted.include(SERVICE_SPACE);
  for (const key of written) counted.include(SERVICE_SPACE + key);
  yield [SERVICE_SPACE, new Writer(8).u53(revision).finish()];
  const writer = new Writer(1_024);
  for (const { 0: key, 1: version } of contents.keys()) {
    if (written.has(key)) continue;
    const header = leases ? leases.restore(key, version) : version.lease === "" && version;
    if (!header) continue;
    const value = version.value();
    const stamp = newLevel >= SINCE.stamps ? version.stamp?.() : null;
    const name = SERVICE_SPACE + key;
    counted.include(name);
    writer.reset(BASE_HEADER_BYTES + LEASE_BYTES + STAMP_BYTES + value.length);
    yield [name, copyOf(writeBase(writer, header, value, stamp).view())];
  }
  const levelValue = get(LEVEL_ENTRY);
  if (levelValue) yield [LEVEL_ENTRY, levelValue];
  const counter = oldLeases.foundingEntry;
  const ofLeases = leases?.finish() ?? (counter ? [counter] : []);
  if (ofLeases.length === 0) return;
  for (const [name] of ofLeases) counted.include(name);
  yield* ofLeases;
  // Add the summary entry, which startup requires whenever the store has a lease entry.
  const summary = {
    wanted: revision,
    compacted: revision,
    removed: revision,
    entries: counted.count,
    nameSum: counted.sum,
  };
  yield [SUMMARY_SPACE + numberName(0), writeSummary(new Writer(64), summary).finish()];
}
