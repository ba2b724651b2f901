/** Reads entries with their leases, which the SDK's entries omit. */
import type { ScanOptions } from "../../client/base/kv-types.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { StoreEntry } from "../../protocol/store/store-commands.ts";
import type { KeyValue } from "../input/jsonl.ts";
import type { BytesKv } from "./session.ts";

type Selection = Pick<ScanOptions, "prefix" | "from" | "to" | "consistency" | "revision" | "stamps">;

/** Like `Kv.range`, and needs no other rights. `writer` is null without `stamps`. @throws QuorateError */
export async function* entriesWithLeases(
  kv: BytesKv,
  options: Selection,
): AsyncGenerator<KeyValue & { readonly modRevision: bigint; readonly writer: string | null }, undefined> {
  const [{ bytes }, { Commands }, { systemClock }, { pageReader }, { Scope }, { stampOf }] = await Promise.all([
    import("../../client/base/codecs.ts"),
    import("../../client/commands/commands.ts"),
    import("../../client/base/clock.ts"),
    import("../../client/commands/ranges.ts"),
    import("../../client/commands/scope.ts"),
    import("../../client/commands/stamps.ts"),
  ]);
  const { consistency = "linearizable" } = options;
  const commands = new Commands(kv.service, { clock: systemClock(), orderedReads: false, consistency });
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

/** Undefined below level 2, where the store has neither history nor leases. */
async function newestRevision(kv: BytesKv, options: Selection): Promise<bigint | undefined> {
  const first = { ...options, limit: 1, keysOnly: true } as const;
  const { revision } = await kv.page(first);
  try {
    if (revision > 0n) await kv.page({ ...first, revision });
    return revision;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "LEVEL_TOO_LOW") return undefined;
    throw error;
  }
}
