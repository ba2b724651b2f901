/**
 * The time left of another client's lease, which the store shows only in the list of leases, and to the readers of its
 * keys.
 */
import type Long from "long";
import { prefixEndBytes, sameBytes } from "../../protocol/base/bytes.ts";
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import { reportsSharedLease } from "../../protocol/store/refusal-messages.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { leaseBytes } from "./numbers.ts";
import { as, type Store } from "./store.ts";

export interface LeaseTime {
  readonly seconds: number;
  readonly leftMs: number;
  readonly keys: readonly Uint8Array[];
}

/**
 * Whether the command `lease` was refused for a live lease. Only the text, which is frozen, tells a shared lease from
 * one that has ended. An id that another client has chosen does not count: a former holder of that id would take its
 * own lease for alive.
 */
export function isForeign(result: StoreResult): boolean {
  return result.type === "refused" && (result.code === "NOT_PERMITTED" || reportsSharedLease(result.message));
}

/** Null if this client can see neither the lease nor the time of one of its keys. */
export async function foreignLease(store: Store, ID: Long, withKeys: boolean): Promise<LeaseTime | null> {
  const id = leaseBytes(ID);
  const list = await store.repeat({ type: "leases", after: leaseBytes(ID.subtract(1)) });
  const listed = list.type === "leases" ? list.leases.find((lease) => sameBytes(lease.id, id)) : undefined;
  if (listed && !withKeys) return { ...listed, keys: [] };
  const { revision } = await store.history();
  const keys: Uint8Array[] = [];
  for await (const key of readableKeys(store, id, revision)) {
    keys.push(key);
    if (!withKeys) break;
  }
  if (listed) return { ...listed, keys };
  if (!keys[0]) return null;
  const { leftMs } = as("timeLeft", await store.repeat({ type: "timeLeft", key: keys[0], revision }));
  return { leftMs, seconds: Math.ceil(leftMs / 1_000), keys: withKeys ? keys : [] };
}

async function* readableKeys(store: Store, lease: Uint8Array, revision: number): AsyncGenerator<Uint8Array> {
  for (const prefix of await store.readablePrefixes()) {
    const range = { to: prefixEndBytes(prefix), revision, limit: RANGE_ENTRIES_MAX, reverse: false, keysOnly: true };
    for (let from: Uint8Array | null = prefix; from !== null;) {
      const result: StoreResult = await store.read({ type: "rangeAt", from, ...range });
      const { entries, next } = as("pageAt", result);
      for (const entry of entries) if (sameBytes(entry.lease, lease)) yield new Uint8Array(entry.key);
      from = next;
    }
  }
}
