/** Reads entries with their leases, which the SDK's entries omit. */
import type { ScanOptions } from "../../client/base/kv-types.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { StoreEntry } from "../../protocol/store/store-commands.ts";
import type { KeyValue } from "../input/jsonl.ts";
import type { BytesKv } from "./session.ts";

/** Like `Kv.range`. @throws QuorateError */
export async function* entriesWithLeases(
  kv: BytesKv,
  options: Pick<ScanOptions, "from" | "to" | "consistency">,
): AsyncGenerator<KeyValue, undefined> {
  const [{ bytes }, { Commands }, { systemClock }, { readRange }, { Scope }] = await Promise.all([
    import("../../client/base/codecs.ts"),
    import("../../client/commands/commands.ts"),
    import("../../client/base/clock.ts"),
    import("../../client/commands/ranges.ts"),
    import("../../client/commands/scope.ts"),
  ]);
  class LeaseScope extends Scope<Uint8Array> {
    override entry(entry: StoreEntry) {
      return Object.assign(super.entry(entry), leaseOf(entry));
    }
  }
  const { consistency = "linearizable" } = options;
  const commands = new Commands(kv.service, { clock: systemClock(), orderedReads: false, consistency });
  // Only a read at an explicit revision returns leases.
  const revision = await newestRevision(kv, options);
  if (revision === 0n) return;
  const entries = readRange(commands, new LeaseScope(bytes), { ...options, revision });
  for await (const entry of entries as AsyncIterable<ReturnType<LeaseScope["entry"]>>) {
    yield { key: entry.keyBytes, value: entry.value, lease: entry.lease };
  }
}

function leaseOf({ lease }: Partial<StoreEntry>): { readonly lease?: string } {
  return lease?.length ? { lease: hex(lease) } : {};
}

/** Undefined below level 2, where the store has neither history nor leases. */
async function newestRevision(kv: BytesKv, { consistency }: ScanOptions): Promise<bigint | undefined> {
  try {
    return (await kv.historyState({ consistency })).revision;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "LEVEL_TOO_LOW") return undefined;
    throw error;
  }
}
