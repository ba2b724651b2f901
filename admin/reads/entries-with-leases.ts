/** Reads entries with their leases, which the SDK's entries omit. */
import type { ScanOptions } from "../../client/base/kv-types.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import type { StoreEntry } from "../../protocol/store/store-commands.ts";

type BytesKv = Kv<Uint8Array>;

export interface LeasedEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** In hexadecimal. */
  readonly lease: string | undefined;
  readonly modRevision: bigint;
  readonly writer: string | null;
}

type Selection = Pick<ScanOptions, "prefix" | "from" | "to" | "consistency" | "revision" | "stamps">;

/** Like `Kv.range`, and needs no other rights. `writer` is null without `stamps`. @throws QuorateError */
export async function* entriesWithLeases(kv: BytesKv, options: Selection): AsyncGenerator<LeasedEntry, undefined> {
  const [{ bytes }, { Commands }, { pageReader }, { Scope }, { stampOf }] = await Promise.all([
    import("../../client/base/codecs.ts"),
    import("../../client/commands/commands.ts"),
    import("../../client/commands/ranges.ts"),
    import("../../client/commands/scope.ts"),
    import("../../client/commands/stamps.ts"),
  ]);
  const { consistency = "linearizable" } = options;
  const commands = new Commands(kv.service, { consistency });
  // Only a read at an explicit revision returns leases.
  const revision = options.revision ?? (await newestRevision(kv, options));
  if (revision === 0n && options.revision === undefined) return;
  const read = pageReader(commands, new Scope(bytes), { ...options, revision });
  let continuation: string | undefined;
  do {
    const page = await read({ continuation });
    for (const entry of page.entries as Partial<StoreEntry>[] as StoreEntry[]) {
      const { key, value, lease, modRevision } = entry;
      yield {
        key: new Uint8Array(key),
        value: new Uint8Array(value ?? []),
        lease: lease?.length ? hex(lease) : undefined,
        modRevision: BigInt(modRevision),
        writer: stampOf(entry).writer,
      };
    }
    continuation = page.continuation ?? undefined;
  } while (continuation !== undefined);
}

const CONNECTING_MS_MAX = 2_000;

/** A local read needs only one connection, so the others may still be opening. */
async function connectedReplicas(kv: BytesKv): Promise<number> {
  const untilMs = performance.now() + CONNECTING_MS_MAX;
  while (performance.now() < untilMs && kv.replicas().some(({ connected, fault }) => !connected && !fault))
    await new Promise((resolve) => setTimeout(resolve, 20));
  return kv.replicas().filter(({ connected }) => connected).length;
}

/** Undefined below level 2, where the store has neither history nor leases. */
export async function newestRevision(kv: BytesKv, options: Selection): Promise<bigint | undefined> {
  const first = { ...options, limit: 1, keysOnly: true } as const;
  let { revision } = await kv.page(first);
  // Local reads take turns among the replicas, and a survivor that lags would drop acknowledged writes from a rescue.
  for (let left = options.consistency === "local" ? await connectedReplicas(kv) : 0; left > 0; left--) {
    const other = await kv.page(first);
    if (other.revision > revision) revision = other.revision;
  }
  try {
    if (revision > 0n) await kv.page({ ...first, revision });
    return revision;
  } catch (error) {
    if (hasCode(error, "LEVEL_TOO_LOW")) return undefined;
    throw error;
  }
}
