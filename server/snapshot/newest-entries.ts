/**
 * The initial entries of a cluster founded from a snapshot: the newest version and stamp of each key, in key order and in the format of
 * levels 0 and 1. History, leases and leased keys are omitted (docs/internals/store.md, "History"). The level is included and, from level 6
 * on, the old lease id counter, so that clients cannot choose those ids.
 */
import { latin1Part } from "../../protocol/base/bytes.ts";
import { Writer } from "../../protocol/base/layout.ts";
import { LEVEL_ENTRY, SINCE } from "../../protocol/base/levels.ts";
import { EVERY_PARTY, QUOTA_PREFIX } from "../../protocol/governance/rules.ts";
import { STAMP_BYTES } from "../../protocol/store/stamp.ts";
import { isStoreEntry, numberName, SERVICE_SPACE } from "../service/state.ts";
import { CountedEntries } from "../service/store/counted-entries.ts";
import { BASE_HEADER_BYTES, SUMMARY_SPACE, writeBase, writeSummary } from "../service/store/entries.ts";
import { KvStore } from "../service/store/kv-store.ts";
import { LeaseTable } from "../service/store/lease-table.ts";
import { Leases } from "../service/store/leases.ts";
import type { ScratchState } from "./scratch-state.ts";

export type Entry = readonly [key: string, value: Uint8Array];

/**
 * `level` is the snapshot's level, which the caller replaces with `newLevel`. The first entry is the store's revision plus
 * `revisionOffset`. `hasQuota`: the caller sets the default quota.
 */
export async function* newestEntries(
  state: Pick<ScratchState, "get" | "entries">,
  options: { level: number; newLevel?: number; revisionOffset: number; hasQuota?: boolean },
): AsyncGenerator<Entry> {
  const { level, newLevel = level, revisionOffset, hasQuota } = options;
  const get = (name: string): Uint8Array | undefined => state.get(name);
  const unchanged = { set: () => undefined, delete: () => undefined };
  const store = new KvStore({
    state: { ...unchanged, get: (key) => get(SERVICE_SPACE + key), named: { ...unchanged, get } },
    level: () => level,
    written: () => undefined,
  });
  const leases = new LeaseTable(unchanged);
  for await (const [name, value] of state.entries()) {
    if (newLevel >= SINCE.protectedLeases && Leases.owns(name)) leases.load(name, value);
    if (name.startsWith(SERVICE_SPACE)) store.load(latin1Part(name, SERVICE_SPACE.length), value);
    else if (level >= SINCE.store && isStoreEntry(name)) store.loadNamed(name, value);
  }
  const revision = store.revision + revisionOffset;
  const counted = new CountedEntries({ ...unchanged, get });
  counted.include(SERVICE_SPACE);
  const quota = QUOTA_PREFIX + EVERY_PARTY;
  if (hasQuota && store.find(quota)?.lease !== "") counted.include(SERVICE_SPACE + quota);
  yield [SERVICE_SPACE, new Writer(8).u53(revision).finish()];
  for (const [key, version] of store.scan({ from: "", to: null, reverse: false })) {
    if (version.lease !== "") continue;
    const value = version.value();
    const stamp = newLevel >= SINCE.stamps ? version.stamp?.() : null;
    const writer = new Writer(BASE_HEADER_BYTES + (stamp ? STAMP_BYTES : 0) + value.length);
    counted.include(SERVICE_SPACE + key);
    yield [SERVICE_SPACE + key, writeBase(writer, version, value, stamp).finish()];
  }
  const levelValue = get(LEVEL_ENTRY);
  if (levelValue) yield [LEVEL_ENTRY, levelValue];
  const ids = leases.foundingEntry;
  if (!ids) return;
  counted.include(ids[0]);
  yield ids;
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
