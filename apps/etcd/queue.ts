/**
 * etcd's calls on the queue of a lock or an election (docs/internals/store.md, "Locks and elections").
 *
 * Calls with one lease share one key, also across API servers. A library's own mutex adopts that key without writing
 * it, and a program may merely read the queue. So no server can know who relies on a key.
 *
 * Invariants
 * 1. Only Unlock, Resign and the end of its lease remove the oldest key. So whoever has seen it there holds the lock.
 * 2. A waiting key is removed only if its call is cancelled or blocked for good while it waits, and then within seconds
 *    or never.
 * 3. A repeated call writes its key again, so that neither an earlier call nor an earlier release can remove it.
 * 4. A cancelled call with the client's own lease sends no other write.
 */

import Long from "long";
import { BLOCKED } from "../../client/locking/predecessor.ts";
import { concat, EMPTY, latin1, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import { leaseInName, queueAmong } from "../../protocol/store/lock-queue.ts";
import { decodeStoreResult, type StoreCommand, type StoreEntry } from "../../protocol/store/store-commands.ts";
import { EtcdError, failAfterWrite, status } from "./errors.ts";
import { type Bounds, below, requireKey } from "./key-range.ts";
import { grantLease } from "./lease-service.ts";
import { AtRevision, pageCommand } from "./moment.ts";
import { leaseBytes } from "./numbers.ts";
import { compare, writeRelease } from "./queue-writes.ts";
import { as, type CallOptions, type Store } from "./store.ts";
import { branch } from "./together.ts";

/** The TTL if the client passes no lease, as in etcd. */
const LEASE_SECONDS = 60;
/** A later removal could hit a key that a library has adopted meanwhile. etcd has this race too. */
const WITHDRAW_MS = 5_000;

export interface Waiter {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly lease: Long;
}

export function queueOf(name: Uint8Array): Bounds {
  return below(requireKey(concat([name, utf8("/")])));
}

interface Entered extends Waiter {
  readonly modRevision: number;
  /** True if the key is known to be the oldest. */
  readonly isFirst: boolean;
}

export interface Applicant {
  readonly name: Uint8Array;
  readonly lease: Long;
  /** If null, an existing key keeps its value. */
  readonly value: Uint8Array | null;
}

/** Waits until the client with this lease has the lock. @throws EtcdError, QuorateError */
export async function waitUntilFirst(store: Store, applicant: Applicant, signal: AbortSignal): Promise<Waiter> {
  // A spread would lose the omitted fields of a decoded request, which are on its prototype.
  const { name, value, lease: given } = applicant;
  const queue = queueOf(name);
  const lease = given.isZero() ? (await grantLease(store, Long.ZERO, LEASE_SECONDS, { signal })).ID : given;
  // After a cancellation in a stall, the client may have adopted the key. It cannot if it does not know the lease.
  const entering = given.isZero() ? undefined : signal;
  let waiter: Entered | null = null;
  while (!waiter) waiter = await enter(store, { name, value, lease }, entering);
  entering?.throwIfAborted();
  if (waiter.isFirst) return waiter;
  const isFirst = await awaitTurn(store, { queue, waiter }, signal).catch(async (error: unknown) => {
    const isBlocked = (error as Partial<QuorateError>).detail?.reason === BLOCKED;
    if (!signal.aborted && !isBlocked) failAfterWrite();
    // If this fails, the key stays until its lease ends.
    await withdraw(store, queue, waiter).catch(() => undefined);
    throw isBlocked ? new EtcdError(status.FAILED_PRECONDITION, (error as Error).message) : error;
  });
  if (!isFirst) throw new EtcdError(status.UNKNOWN, "mutex: session is expired");
  return waiter;
}

/** Creates the client's key, or takes over its existing one. Null if that was removed meanwhile. */
async function enter(store: Store, { name, lease, value }: Applicant, signal?: AbortSignal): Promise<Entered | null> {
  const queue = queueOf(name);
  const key = concat([queue.from, utf8(lease.toString(16))]);
  const create: StoreCommand = { type: "set", key, value: value ?? EMPTY, lease: leaseBytes(lease), ifRevision: null };
  // With the count, a client that may not read the queue is refused before it has a key in it.
  const count: StoreCommand = { type: "count", ...queue, revision: 0 };
  const command = branch(
    [compare(key, "createRevision", "=", 0)],
    [create, count],
    [{ type: "getAt", key, revision: 0 }],
  );
  const [own, counted] = as("txn", await store.write(command, { signal })).results.map(decodeStoreResult);
  if (own?.type === "written") {
    const { count: keys, next } = as("counted", counted);
    return { ...own, key, lease, isFirst: keys === 1 && next === null };
  }
  const entry = as("entryAt", own).entry as StoreEntry;
  if (!sameBytes(entry.lease, leaseBytes(lease)) && leaseInName(store.view.cluster, latin1(key)) === undefined)
    throw new EtcdError(
      status.FAILED_PRECONDITION,
      "the key for this lease exists, but does not have it; use another lease id",
    );
  const waiter = { key, lease, createRevision: entry.createRevision };
  const { succeeded, revision } = as(
    "txn",
    await store.write(ifQueued(waiter, valueCommand(waiter, value)), { signal }),
  );
  return succeeded ? { ...waiter, modRevision: revision, isFirst: false } : null;
}

/** Waits through outages, because the key would outlast a failed call. False if the key is gone. */
async function awaitTurn(
  store: Store,
  { queue, waiter }: { readonly queue: Bounds; readonly waiter: Waiter },
  signal: AbortSignal,
): Promise<boolean> {
  for (;;) {
    const { entries, revision } = await entriesOf(store, queue, { signal, timeoutMs: Number.POSITIVE_INFINITY });
    const place = entries.findIndex((entry) => isWaiter(entry, waiter));
    if (place < 0) return false;
    // Without its lease, the key may already count as an orphan.
    if (place === 0)
      return entries[0]?.lease.length !== 0 || (await announce(store, { ...waiter, value: null }, signal)) !== null;
    await store.outlast(
      entries.slice(0, place).map((entry) => ({ ...entry, revision })),
      signal,
    );
  }
}

async function withdraw(store: Store, queue: Bounds, { key, createRevision, modRevision }: Entered): Promise<void> {
  const endsAt = store.monotonicMs() + WITHDRAW_MS;
  const leftMs = (): number => Math.max(1, Math.ceil(endsAt - store.monotonicMs()));
  while (store.isConnected && store.monotonicMs() < endsAt) {
    const { entries } = await entriesOf(store, queue, { timeoutMs: leftMs() });
    const [first] = entries;
    const isLatestCall = entries.some((entry) => sameBytes(entry.key, key) && entry.modRevision === modRevision);
    if (!first || first.createRevision >= createRevision || !isLatestCall) return;
    const isUnchanged = compare(key, "modRevision", "=", modRevision);
    const waits = compare(first.key, "createRevision", "=", first.createRevision);
    const command = branch([isUnchanged, waits], [{ type: "delete", key, ifRevision: null }]);
    if (as("txn", await store.writeWithin(command, leftMs())).succeeded) return;
  }
}

/** A null `value` keeps the current one, and so does a lease of 0. */
function valueCommand({ key, lease }: Waiter, value: Uint8Array | null): StoreCommand {
  return { type: "set", key, value, lease: lease.isZero() ? null : leaseBytes(lease), ifRevision: null };
}

/** Updates a waiter's value. Returns the new revision, or null if the waiter is no longer queued. */
export async function announce(
  store: Store,
  waiter: Waiter & { readonly value: Uint8Array | null },
  signal: AbortSignal,
): Promise<number | null> {
  const command = ifQueued(waiter, valueCommand(waiter, waiter.value));
  const { succeeded, revision } = as("txn", await store.write(command, { signal }));
  return succeeded ? revision : null;
}

/** Removes the waiter from the queue, and returns the store's revision. */
export async function leave(store: Store, waiter: Waiter, signal: AbortSignal): Promise<number> {
  const command = ifQueued(waiter, { type: "delete", key: waiter.key, ifRevision: null });
  return as("txn", await writeRelease(store, { keys: [waiter.key], command, isOfLock: true }, { signal })).revision;
}

/** The queue, in its order. */
export async function entriesOf(
  store: Store,
  bounds: Bounds,
  { keysOnly = true, ...options }: CallOptions & { readonly keysOnly?: boolean } = {},
): Promise<{ readonly entries: readonly StoreEntry[]; readonly revision: number }> {
  const wanted = { bounds, limit: Number.POSITIVE_INFINITY, reverse: false, keysOnly };
  const first = as("pageAt", await store.read(pageCommand(wanted, 0), options));
  const entries = [...(await new AtRevision(store, first.revision, options).entries(wanted, first))];
  return { entries: queueAmong(store.view.cluster, bounds.from, entries), revision: first.revision };
}

function isWaiter({ key, createRevision }: StoreEntry, waiter: Waiter): boolean {
  return createRevision === waiter.createRevision && sameBytes(key, waiter.key);
}

function ifQueued({ key, createRevision }: Waiter, command: StoreCommand): StoreCommand {
  return branch([compare(key, "createRevision", "=", createRevision)], [command]);
}
