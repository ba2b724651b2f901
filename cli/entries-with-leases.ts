/** Reads entries together with their leases, which the entries of the SDK do not name. Whatever `kv import` can read must name them. */
import type { ScanOptions } from "../client/kv-types.ts";
import { hex } from "../protocol/bytes.ts";
import { QuorateError } from "../protocol/errors.ts";
import type { StoreEntry } from "../protocol/store-commands.ts";
import type { BytesKv } from "./session.ts";

/** An entry that commands can print. `value` is null when only keys were requested. */
export interface ShownEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: number | bigint;
  readonly lease?: string | undefined;
}

/** Like `Kv.range`. @throws QuorateError */
export async function* entriesWithLeases(kv: BytesKv, options: ScanOptions): AsyncGenerator<ShownEntry, undefined> {
  const [{ bytes }, { Commands }, { systemClock }, { readRange }, { Scope }] = await Promise.all([
    import("../client/codecs.ts"),
    import("../client/commands.ts"),
    import("../client/clock.ts"),
    import("../client/ranges.ts"),
    import("../client/scope.ts"),
  ]);
  class LeaseScope extends Scope<Uint8Array> {
    override entry(entry: StoreEntry) {
      return Object.assign(super.entry(entry), leaseOf(entry));
    }
    override keyEntry(entry: StoreEntry) {
      return Object.assign(super.keyEntry(entry), leaseOf(entry));
    }
  }
  const { consistency = "linearizable" } = options;
  const commands = new Commands(kv.service, { clock: systemClock(), orderedReads: false, consistency });
  // Only a read that names its revision returns leases.
  const revision = options.revision ?? (await newestRevision(kv, options));
  if (revision === 0n && options.revision === undefined) return;
  for await (const entry of readRange(commands, new LeaseScope(bytes), { ...options, revision })) {
    yield { ...entry, key: entry.keyBytes, value: "value" in entry ? entry.value : null };
  }
}

function leaseOf({ lease }: Partial<StoreEntry>): { readonly lease?: string } {
  return lease?.length ? { lease: hex(lease) } : {};
}

/** Returns undefined below level 2, where the store has neither history nor leases. */
async function newestRevision(kv: BytesKv, { consistency }: ScanOptions): Promise<bigint | undefined> {
  try {
    return (await kv.historyState({ consistency })).revision;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "LEVEL_TOO_LOW") return undefined;
    throw error;
  }
}
