/**
 * The queue for a lock or an election. Each client has a key under `name/`, attached to its lease, and the oldest key holds
 * the lock. etcd's libraries and Quorate's SDK use the same keys, so all of them can share a lock.
 */

import Long from "long";
import { concat, EMPTY, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  RELATIONS,
  type StoreCommand,
  type StoreEntry,
  type StoreResult,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import { EtcdError, status } from "./errors.ts";
import { type Bounds, below, only, requireKey } from "./key-range.ts";
import { grantLease } from "./lease-service.ts";
import { AtRevision, pageCommand } from "./moment.ts";
import { leaseBytes } from "./numbers.ts";
import { as, type Store } from "./store.ts";

/** The TTL if the client passes no lease, as in etcd. */
const LEASE_SECONDS = 60;

export interface Waiter {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly lease: Long;
}

export function queueOf(name: Uint8Array): Bounds {
  return below(requireKey(concat([name, utf8("/")])));
}

/** Waits until the client with this lease has the lock. @throws EtcdError, QuorateError */
export async function waitForTurn(
  store: Store,
  { name, lease: given, value }: { readonly name: Uint8Array; readonly lease: Long; readonly value: Uint8Array },
  signal: AbortSignal,
): Promise<Waiter> {
  const queue = queueOf(name);
  const lease = given.isZero() ? (await grantLease(store, Long.ZERO, LEASE_SECONDS, { signal })).ID : given;
  const key = concat([queue.from, utf8(lease.toString(16))]);
  const waiter = { key, createRevision: await enter(store, { key, lease, value }), lease };
  try {
    for (;;) {
      const { entries, revision } = await entriesOf(store, queue);
      if (!entries.some((entry) => isWaiter(entry, waiter))) {
        throw new EtcdError(status.UNKNOWN, "mutex: session is expired");
      }
      const before = entries.filter((entry) => entry.createRevision < waiter.createRevision).at(-1);
      if (!before) {
        signal.throwIfAborted();
        return waiter;
      }
      await store.waitUntilDeleted(before.key, revision, signal);
    }
  } catch (error) {
    // If this fails, the key is deleted when its lease ends.
    if (signal.aborted) void leave(store, waiter).catch(() => undefined);
    throw error;
  }
}

/** Returns the key's create revision. A client that is already queued keeps its place. */
async function enter(
  store: Store,
  { key, lease, value }: { readonly key: Uint8Array; readonly lease: Long; readonly value: Uint8Array },
): Promise<number> {
  const put = { type: "set", key, value, lease: leaseBytes(lease), ifRevision: null } as const;
  const { succeeded, results } = await ifCreatedAt(
    store,
    { key, createRevision: 0 },
    [put],
    [{ type: "getAt", key, revision: 0 }],
  );
  if (succeeded) return as("written", results[0]).createRevision;
  // Verify the lease: if it has ended and its id was reused, the key belongs to another client and this lookup fails.
  as("lease", await store.repeat({ type: "lease", id: leaseBytes(lease), keys: false, after: null }));
  const { entry } = as("entryAt", results[0]);
  const createRevision = entry?.createRevision ?? 0;
  if (entry?.value && !sameBytes(entry.value, value)) await announce(store, { key, createRevision, lease }, value);
  return createRevision;
}

/** Updates a waiter's value. Returns the new revision, or null if the waiter is no longer queued. */
export async function announce(
  store: Store,
  { key, createRevision, lease }: Waiter,
  value: Uint8Array,
): Promise<number | null> {
  const put = { type: "set", key, value, lease: leaseBytes(lease), ifRevision: null } as const;
  const { succeeded, revision } = await ifCreatedAt(store, { key, createRevision }, [put]);
  return succeeded ? revision : null;
}

/** Removes the waiter from the queue, and returns the store's revision. */
export async function leave(store: Store, { key, createRevision }: Omit<Waiter, "lease">): Promise<number> {
  const { revision } = await ifCreatedAt(store, { key, createRevision }, [{ type: "delete", key, ifRevision: null }]);
  return revision;
}

export async function entriesOf(
  store: Store,
  bounds: Bounds,
  { keysOnly = true } = {},
): Promise<{ readonly entries: readonly StoreEntry[]; readonly revision: number }> {
  const wanted = { bounds, limit: Number.POSITIVE_INFINITY, reverse: false, keysOnly };
  const first = as("pageAt", await store.read(pageCommand(wanted, 0)));
  const entries = [...(await new AtRevision(store, first.revision).entries(wanted, first))];
  return { entries: entries.sort((a, b) => a.createRevision - b.createRevision), revision: first.revision };
}

function isWaiter({ key, createRevision }: StoreEntry, waiter: Waiter): boolean {
  return createRevision === waiter.createRevision && sameBytes(key, waiter.key);
}

/** With `createRevision` 0, the condition is that the key does not exist. */
async function ifCreatedAt(
  store: Store,
  { key, createRevision }: { readonly key: Uint8Array; readonly createRevision: number },
  success: readonly StoreCommand[],
  failure: readonly StoreCommand[] = [],
): Promise<{ readonly succeeded: boolean; readonly revision: number; readonly results: readonly StoreResult[] }> {
  const target = TARGETS.indexOf("createRevision");
  const relation = RELATIONS.indexOf("=");
  const condition = { ...only(key), target, relation, number: createRevision, bytes: EMPTY };
  const encoded = { success: success.map(encodeStoreCommand), failure: failure.map(encodeStoreCommand) };
  const result = as("txn", await store.write({ type: "txn", conditions: [condition], ...encoded }));
  return { ...result, results: result.results.map(decodeStoreResult) };
}
