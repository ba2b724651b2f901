/**
 * The queue for a lock or an election. Each client has a key under `name/`, attached to its lease, and the oldest key
 * holds the lock. etcd's libraries and Quorate's SDK use the same keys, so all of them can share a lock.
 */

import Long from "long";
import { concat, EMPTY, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import {
  type Comparison,
  encodeStoreCommand,
  RELATIONS,
  type StoreCommand,
  type StoreEntry,
  type StoreResultOf,
  TARGETS,
} from "../../protocol/store/store-commands.ts";
import { EtcdError, status } from "./errors.ts";
import type { Failures } from "./failed-calls.ts";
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
export async function waitUntilFirst(
  store: Store,
  { name, lease: given, value }: { readonly name: Uint8Array; readonly lease: Long; readonly value: Uint8Array },
  signal: AbortSignal,
): Promise<Waiter> {
  const queue = queueOf(name);
  const lease = given.isZero() ? (await grantLease(store, Long.ZERO, LEASE_SECONDS, { signal })).ID : given;
  const key = concat([queue.from, utf8(lease.toString(16))]);
  const call = store.failedCalls.begin(key);
  let written: StoreResultOf<"written"> | null = null;
  const giveUp = async (error: unknown): Promise<void> => {
    // A write that has timed out may still be executed, and its key would then block the queue.
    const result = written ?? (await store.resolveWrite(error));
    if (result?.type === "written") await withdraw(store, { queue, key }, call.fail(result));
  };
  try {
    // A client that is already queued keeps its place. Its key is written anyway, so that `withdraw` notices this call.
    written = as("written", await store.write(putCommand({ key, lease }, value)));
    const waiter = { key, createRevision: written.createRevision, lease };
    for (;;) {
      const { entries, revision } = await entriesOf(store, queue);
      if (!entries.some((entry) => isWaiter(entry, waiter))) {
        throw new EtcdError(status.UNKNOWN, "mutex: session is expired");
      }
      const before = entries.filter((entry) => entry.createRevision < waiter.createRevision).at(-1);
      if (!before) {
        signal.throwIfAborted();
        call.end();
        return waiter;
      }
      await store.waitUntilDeleted(before.key, revision, signal);
    }
  } catch (error) {
    // If this fails, the key is deleted when its lease ends.
    void giveUp(error)
      .catch(() => undefined)
      .finally(call.end);
    throw error;
  }
}

/**
 * Removes the key of a failed call, unless another call may have got the lock with it. Calls with the same lease, such
 * as a retry after a deadline, share the key, and may go through different API servers.
 */
async function withdraw(
  store: Store,
  { queue, key }: { readonly queue: Bounds; readonly key: Uint8Array },
  { count, latest: { createRevision, modRevision, version } }: Failures,
): Promise<void> {
  const remove = { type: "delete", key, ifRevision: null } as const;
  const isLatestCall = compare(only(key), "modRevision", "=", modRevision);
  const holdsLock = compare(queue, "createRevision", ">", createRevision - 1);
  // An earlier call that is not known to have failed may have got the lock.
  const removal = version === count ? remove : branch(holdsLock, [], [remove]);
  // The call may have failed because of an outage, which the removal must outlast.
  await store.write(branch(isLatestCall, [removal]), { timeoutMs: Number.POSITIVE_INFINITY });
}

function putCommand({ key, lease }: Pick<Waiter, "key" | "lease">, value: Uint8Array): StoreCommand {
  return { type: "set", key, value, lease: leaseBytes(lease), ifRevision: null };
}

/** Updates a waiter's value. Returns the new revision, or null if the waiter is no longer queued. */
export async function announce(store: Store, waiter: Waiter, value: Uint8Array): Promise<number | null> {
  const { succeeded, revision } = await writeIfQueued(store, waiter, putCommand(waiter, value));
  return succeeded ? revision : null;
}

/** Removes the waiter from the queue, and returns the store's revision. */
export async function leave(store: Store, waiter: Waiter): Promise<number> {
  const { revision } = await writeIfQueued(store, waiter, { type: "delete", key: waiter.key, ifRevision: null });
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

async function writeIfQueued(store: Store, waiter: Waiter, command: StoreCommand): Promise<StoreResultOf<"txn">> {
  const isQueued = compare(only(waiter.key), "createRevision", "=", waiter.createRevision);
  return as("txn", await store.write(branch(isQueued, [command])));
}

function compare(
  bounds: Bounds,
  target: "createRevision" | "modRevision",
  relation: "=" | ">",
  number: number,
): Comparison {
  return { ...bounds, target: TARGETS.indexOf(target), relation: RELATIONS.indexOf(relation), number, bytes: EMPTY };
}

function branch(
  condition: Comparison,
  success: readonly StoreCommand[],
  failure: readonly StoreCommand[] = [],
): StoreCommand {
  const encoded = { success: success.map(encodeStoreCommand), failure: failure.map(encodeStoreCommand) };
  return { type: "txn", conditions: [condition], ...encoded };
}
