/**
 * Waits for locks and holds them, for one connection (docs/internals/store.md, "Locks and elections"). Invariants:
 * 1. A caller gets the lock only after a read has shown its key, and no key before it.
 * 2. The key of a caller that has stopped waiting is deleted as soon as the cluster can be reached.
 */

import { concat, EMPTY, fromHex, hex, latin1, utf8 } from "../../protocol/base/bytes.ts";
import { assert, hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX } from "../../protocol/base/limits.ts";
import { inBackground } from "../base/background.ts";
import { aborted, onAbort, pause } from "../base/cancelling.ts";
import { ConflictError, type RequestId } from "../base/errors.ts";
import type { Entry, Key, ReadOptions } from "../base/kv-types.ts";
import type { Lease } from "../base/lease.ts";
import { guarded } from "../base/quorum-news.ts";
import { deletedOf, readResult, writtenOf } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import { entryAtOf, getAtCommand } from "../commands/history.ts";
import type { Scope } from "../commands/scope.ts";
import type { Leases } from "../leases/leases.ts";
import { type Holding, Lock, type LockOptions, type QueueEntry } from "./lock.ts";
import { outlast, removeIfOrphaned } from "./predecessor.ts";
import { Queue, readQueue, WHOLE } from "./queue.ts";
import { waitUntilDeleted } from "./wait-until-deleted.ts";

/** The default TTL. If the holder crashes, others wait this long. */
const LOCK_SECONDS = 30;
/** A held lock is watched only after this delay, so short holds cost no watch. */
const UNWATCHED_MS = 200;
/** How long `close` waits for waiters' keys to be deleted. */
const CLOSE_MS_MAX = 3_000;
/** A lock is returned only if its lease has this much time left, which may not be so after an outage. */
const TRUSTED_MS_MIN = 5_000;
const LEAVE_AGAIN_MS = 1_000;
const NO_TIMEOUT = Number.POSITIVE_INFINITY;

interface LockParts<T> {
  readonly commands: Commands;
  readonly leases: Leases;
  readonly scope: Scope<T>;
}

interface LockRequest extends LockOptions {
  /** The lock's full key prefix, including the slash. */
  readonly prefix: Uint8Array;
  readonly value: Uint8Array;
  /** False for `tryLock`, whose requests have the usual timeout. */
  readonly waits: boolean;
}

interface Waiter extends QueueEntry {
  lease: Lease;
  /** 0 until the key is known to exist. */
  createRevision: number;
  /** A request that could still write the key. */
  requestId?: RequestId | undefined;
}

/** Counts each lease's lock attempts. The count is part of the key, so one lease can queue several times. */
const placesOf = new WeakMap<Lease, number>();

const connections = new WeakMap<Leases, Locks>();

/** Returns the same object for all `Kv` objects of one connection. */
export function locksOf({ commands, leases }: LockParts<unknown>): Locks {
  return connections.getOrInsertComputed(leases, () => new Locks(commands, leases));
}

const SLASH = 0x2f;
const prefixOf = (scope: Scope<unknown>, name: Key): Uint8Array => concat([scope.key(name), Uint8Array.of(SLASH)]);

export async function waitFor(
  parts: LockParts<unknown>,
  name: Key,
  options: LockOptions & { readonly value?: Uint8Array },
): Promise<Holding> {
  const holding = await locksOf(parts).take({
    value: EMPTY,
    ...options,
    prefix: prefixOf(parts.scope, name),
    waits: true,
  });
  assert(holding, "a waiting caller always gets the lock");
  return holding;
}

export async function tryLock(parts: LockParts<unknown>, name: Key, options: LockOptions): Promise<Lock | null> {
  const holding = await locksOf(parts).take({
    ...options,
    value: EMPTY,
    prefix: prefixOf(parts.scope, name),
    waits: false,
  });
  return holding && new Lock(...holding);
}

export async function leaderOf<T>(
  { commands, scope }: LockParts<T>,
  name: Key,
  options: ReadOptions,
): Promise<Entry<T> | null> {
  const [first] = await readQueue(commands, prefixOf(scope, name), options);
  if (first === undefined) return null;
  const get = () => getAtCommand(WHOLE, first.key, first.revision);
  const { entry } = await commands.read(options, get, entryAtOf);
  return entry && scope.entry(entry);
}

class Locks {
  readonly #commands: Commands;
  readonly #leases: Leases;
  readonly #queues = new Map<string, { readonly queue: Queue; users: number }>();
  readonly #closing = new AbortController();
  /** Pending waits and background key deletions. */
  readonly #unfinished = new Set<Promise<unknown>>();

  constructor(commands: Commands, leases: Leases) {
    this.#commands = commands;
    this.#leases = leases;
  }

  /** Returns null if the caller does not wait and another client is ahead. @throws the errors of `Kv.lock` */
  async take(request: LockRequest): Promise<Holding | null> {
    const stop = new AbortController();
    const timeoutMs = request.timeoutMs ?? NO_TIMEOUT;
    const expire = (): void => stop.abort(new QuorateError("TIMEOUT", `the lock was not acquired in ${timeoutMs} ms`));
    const timer = timeoutMs === NO_TIMEOUT ? null : this.#commands.clock.after(timeoutMs, expire);
    const ends = [
      () => timer?.cancel(),
      onAbort(this.#closing.signal, () => stop.abort(new QuorateError("CLOSED", "the connection was closed"))),
      onAbort(request.signal, () => stop.abort(aborted(request.signal))),
      this.#commands.service.onQuorum(guarded(request.onQuorum, (error) => stop.abort(error))),
    ];
    try {
      return await this.#track(this.#take(request, stop.signal));
    } catch (error) {
      throw stop.signal.aborted ? stop.signal.reason : error;
    } finally {
      for (const end of ends) end();
    }
  }

  /** Aborts all waits, and resolves when their keys are deleted. Returns null if there is nothing to await. */
  close(): Promise<void> | null {
    this.#closing.abort();
    const { service, clock } = this.#commands;
    const connected = service.replicas().filter((replica) => replica.connected).length;
    if (this.#unfinished.size === 0 || connected < service.view.quorum) return null;
    const done = new AbortController();
    void (async () => {
      while (this.#unfinished.size > 0) await Promise.allSettled(this.#unfinished);
      done.abort();
    })();
    return pause(clock, CLOSE_MS_MAX, done.signal);
  }

  #track<T>(work: Promise<T>): Promise<T> {
    const forget = (): void => void this.#unfinished.delete(work);
    this.#unfinished.add(work);
    work.then(forget, forget);
    return work;
  }

  async #take(request: LockRequest, stop: AbortSignal): Promise<Holding | null> {
    const { prefix, waits } = request;
    // Read first, so that a failing `tryLock` does not make the lock look taken to others.
    if (!waits && !(await this.#isFree(prefix, stop))) return null;
    for (;;) {
      const waiter = await this.#newWaiter(request, stop);
      const { queue, leave } = this.#join(waiter, prefix);
      const outcome = await this.#waitThroughOutages(waiter, queue, request, stop).catch((error: unknown) => {
        leave();
        this.#leaveLater(waiter);
        throw error;
      });
      if (typeof outcome === "number") return this.#hold(waiter, outcome, leave);
      leave();
      if (outcome === "taken") {
        await this.#release(waiter).catch(() => undefined);
        return null;
      }
    }
  }

  async #isFree(prefix: Uint8Array, signal: AbortSignal): Promise<boolean> {
    for (const queued of await readQueue(this.#commands, prefix, { signal, consistency: "linearizable" }))
      if (!(await removeIfOrphaned(this.#commands, queued, { signal }))) return false;
    return true;
  }

  async #newWaiter({ prefix, lease: given, waits }: LockRequest, signal: AbortSignal): Promise<Waiter> {
    if (typeof given === "string")
      throw new QuorateError("INVALID_ARGUMENT", "a lock needs a Lease from kv.lease(), not its id");
    const count = given ? (placesOf.get(given) ?? 0) + 1 : 1;
    const room = KEY_BYTES_MAX - `/0123456789abcdef-${count}`.length;
    if (prefix.length - 1 > room) {
      throw new QuorateError(
        "KEY_TOO_LARGE",
        `the lock name is ${prefix.length - 1} bytes long; the maximum is ${room}`,
      );
    }
    const lease = given ?? (await this.#grant({ signal, timeoutMs: waits ? NO_TIMEOUT : undefined }));
    placesOf.set(lease, count);
    return { key: concat([prefix, utf8(`${lease.id}-${count}`)]), lease, ownLease: !given, createRevision: 0 };
  }

  async #grant(call: { signal: AbortSignal; timeoutMs: number | undefined }): Promise<Lease> {
    for (;;) {
      try {
        return await this.#leases.grant(LOCK_SECONDS, call);
      } catch (error) {
        const requestId = requestIdOf(error);
        if (requestId) void this.#track(inBackground(() => this.#giveBack(requestId)));
        if (call.timeoutMs !== NO_TIMEOUT || !isLostAnswer(error)) throw error;
      }
    }
  }

  /** Revokes the lease that this request granted, if any. */
  async #giveBack(requestId: RequestId): Promise<void> {
    const outcome = await this.#commands.service.outcome(requestId, { timeoutMs: NO_TIMEOUT });
    const result = outcome.type === "replied" ? readResult(outcome.bytes) : null;
    if (result?.type === "leaseGranted") await this.#leases.revoke(hex(result.id), { timeoutMs: NO_TIMEOUT });
  }

  #join(waiter: Waiter, prefix: Uint8Array): { queue: Queue; leave: () => void } {
    const name = latin1(prefix);
    const shared = this.#queues.getOrInsertComputed(name, () => ({
      queue: new Queue(this.#commands, prefix),
      users: 0,
    }));
    shared.users++;
    let left = false;
    const leave = (): void => {
      if (left) return;
      left = true;
      shared.queue.leave(waiter.createRevision);
      if (--shared.users === 0) this.#queues.delete(name);
    };
    return { queue: shared.queue, leave };
  }

  /**
   * Like `#waitInQueue`, but continues after an outage, during which leases do not age. Returns "expired" if the lease
   * has ended anyway.
   */
  async #waitThroughOutages(
    waiter: Waiter,
    queue: Queue,
    request: LockRequest,
    stop: AbortSignal,
  ): Promise<number | "taken" | "expired"> {
    for (;;) {
      const { signal: lost } = waiter.lease;
      const either = new AbortController();
      const ends = [stop, lost].map((signal) => onAbort(signal, () => either.abort()));
      try {
        const outcome = await this.#waitInQueue(waiter, queue, request, either.signal);
        either.signal.throwIfAborted();
        const leftMs = waiter.lease.safeUntil - this.#commands.clock.monotonicMs();
        if (!waiter.ownLease || !request.waits || leftMs > TRUSTED_MS_MIN) return outcome;
        this.#leases.abandon(waiter.lease, new QuorateError("LEASE_NOT_FOUND", "the lease must be renewed first"));
      } catch (error) {
        if (stop.aborted || !lost.aborted) throw error;
        if (!waiter.ownLease || !request.waits || !(lost.reason as QuorateError).detail.unrenewed) throw lost.reason;
      } finally {
        for (const end of ends) end();
      }
      const lease = await this.#leases.resume(waiter.lease, stop);
      if (lease === null) return "expired";
      waiter.lease = lease;
    }
  }

  /** Returns a revision at which the caller held the lock. */
  async #waitInQueue(
    waiter: Waiter,
    queue: Queue,
    { value, waits }: LockRequest,
    signal: AbortSignal,
  ): Promise<number | "taken"> {
    const call = { signal, timeoutMs: waits ? NO_TIMEOUT : undefined, consistency: "linearizable" } as const;
    const put = () =>
      ({ type: "set", key: waiter.key, value, lease: fromHex(waiter.lease.id), ifRevision: 0 }) as const;
    while (waiter.createRevision === 0) {
      try {
        waiter.createRevision = Number((await this.#commands.write(call, put, writtenOf)).createRevision);
      } catch (error) {
        waiter.requestId = requestIdOf(error);
        // An earlier attempt has written the key.
        if (error instanceof ConflictError) waiter.createRevision = Number(error.revision);
        else if (!waits || !isLostAnswer(error)) throw error;
      }
    }
    if (waits) await queue.first(waiter.createRevision, signal);
    for (;;) {
      const { own, ahead } = await queue.around(waiter.createRevision, call);
      if (ahead.length === 0) return own.revision;
      if (!waits) return "taken";
      await outlast(this.#commands, ahead, signal);
    }
  }

  #hold(waiter: Waiter, revision: number, leave: () => void): Holding {
    const { key, lease, ownLease, createRevision } = waiter;
    const lost = new AbortController();
    const over = new AbortController();
    const lose = (reason: unknown): void => {
      over.abort();
      leave();
      lost.abort(reason);
    };
    const forget = onAbort(lease.signal, () => lose(lease.signal.reason));
    const watched = async (): Promise<void> => {
      await pause(this.#commands.clock, UNWATCHED_MS, over.signal);
      if (over.signal.aborted) return;
      await waitUntilDeleted(this.#commands, key, BigInt(revision), over.signal);
      throw new QuorateError("LEASE_NOT_FOUND", "the lock was lost: its key was deleted, or its lease was revoked");
    };
    const fail = (error: unknown): void => {
      if (over.signal.aborted) return;
      forget();
      lose(error);
      if (ownLease) this.#leases.abandon(lease, error as QuorateError);
    };
    void inBackground(() => watched().catch(fail));
    const release = async (): Promise<void> => {
      over.abort();
      forget();
      lost.abort(new QuorateError("LEASE_NOT_FOUND", "the lock was released"));
      await this.#release(waiter).finally(leave);
    };
    return [waiter, BigInt(createRevision), release, lost.signal];
  }

  /** @throws QuorateError if the key could not be deleted; the client then keeps retrying */
  async #release(waiter: Waiter): Promise<void> {
    if (!waiter.ownLease && waiter.lease.signal.aborted) return this.#leaveLater(waiter);
    try {
      await this.#leave(waiter, undefined);
    } catch (error) {
      this.#leaveLater(waiter);
      throw error;
    }
  }

  /** Retries without a timeout, because a leftover key would block other clients while its lease is renewed. */
  #leaveLater(waiter: Waiter): void {
    const leave = (): Promise<void> =>
      this.#leave(waiter, NO_TIMEOUT).catch(async (error: unknown) => {
        if (!isLostAnswer(error) && !hasCode(error, "BUSY")) throw error;
        await pause(this.#commands.clock, LEAVE_AGAIN_MS, this.#closing.signal);
        if (!this.#closing.signal.aborted) await leave();
      });
    void this.#track(inBackground(leave));
  }

  async #leave({ key, lease, ownLease, requestId }: Waiter, timeoutMs: number | undefined): Promise<void> {
    // No other holding has this key's name, so a late deletion is harmless.
    const remove = () =>
      this.#commands.write({ timeoutMs }, () => ({ type: "delete", key, ifRevision: null }) as const, deletedOf);
    if (!ownLease) {
      if (requestId) await this.#commands.service.outcome(requestId, { timeoutMs });
      return void (await remove());
    }
    // The key may have lost its lease. If the client has lost its rights instead, the revocation still deletes it.
    const [removal, revocation] = await Promise.allSettled([remove(), this.#leases.release(lease, { timeoutMs })]);
    if (revocation.status === "rejected") throw revocation.reason;
    if (removal.status === "rejected" && revocation.value === 0) throw removal.reason;
  }
}

function requestIdOf(error: unknown): RequestId | undefined {
  return error instanceof QuorateError ? (error.detail.requestId as RequestId | undefined) : undefined;
}

function isLostAnswer(error: unknown): boolean {
  return hasCode(error, "UNKNOWN_OUTCOME");
}
