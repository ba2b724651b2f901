/**
 * Executes the commands for leases, and ends expired leases by deleting their keys (docs/internals/store.md, "Leases").
 *
 * Invariants
 * 1. If a key has a lease, this lease exists.
 * 2. Leases end after all requests of a batch, so a renewal in the same batch is in time.
 * 3. On every replica, the same leases end at the same revisions: in the order of their end times, each at a new
 *    revision.
 * 4. A lease that has begun to end, or was revoked, cannot be renewed. Its remaining keys are deleted before other
 *    leases end.
 * 5. Lease expiry deletes at most `ENDED_MAX` keys in one batch; a lease without keys counts as one. If more have
 *    expired, the service asks for the next batch at once.
 *    A key that outlives its lease is written again without it, and counts as one more for each KiB. From level 11
 *    on, so does a deleted key.
 * 6. From level 6 on, an id that replicas chose is never granted again, and an id that a client chose is visible only
 *    to that client. So the id of an ended lease never refers to another client's lease.
 * 7. A shared lease ends at a multiple of its TTL's step on the lease clock, and is visible only to its owner. So a
 *    client has at most 65 of them for one step, whatever other clients and other clocks do.
 * 8. From level 11 on, a batch ends at most `REVOKED_MAX` leases of revoked clients, and examines at most those of one
 *    more client. The others follow in the next batches, which the service asks for at once.
 */
import { bytesOf, type Digest, latin1 } from "../../../protocol/base/bytes.ts";
import { Malformed, QuorateError } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import {
  DELETED_KEY_BYTES_MAX,
  DELETED_KEYS_MAX,
  LEASE_SECONDS_MAX,
  LEASE_SECONDS_MIN,
  LEASES_MAX,
  LEASES_PER_CLIENT_MAX,
  RANGE_BYTES_MAX,
  RANGE_ENTRIES_MAX,
} from "../../../protocol/base/limits.ts";
import { recall } from "../../../protocol/base/memo.ts";
import type { ResultOf } from "../../../protocol/store/commands.ts";
import { coversKey } from "../../../protocol/store/key-ranges.ts";
import { isQueued, isQueuedByLease } from "../../../protocol/store/lock-queue.ts";
import { LEASE_CHOSEN_TEXT, LEASE_ENDED_TEXT, LEASE_SHARED_TEXT } from "../../../protocol/store/refusal-messages.ts";
import { keyText } from "../../../protocol/store/refusal-text.ts";
import type { LeaseState, StoreCommandOf, StoreResult } from "../../../protocol/store/store-commands.ts";
import { roundedEndMs } from "../../../protocol/store/ttl-step.ts";
import type { ExecutionContext } from "../contract.ts";
import { sortedKeys } from "../sorted-tree.ts";
import type { StoreWrite, Version } from "./contract.ts";
import { LEASE_SPACE } from "./entries.ts";
import {
  type BatchTime,
  LEASE_STEP_MS_MAX,
  type Lease,
  type LeaseCounter,
  type LeaseEntries,
  LeaseTable,
  type NewLease,
  OVER,
} from "./lease-table.ts";
import type { LeasedStore } from "./leased-store.ts";
import { answered, refuse, refused } from "./refusal.ts";
import type { Work } from "./work.ts";

export const ENDED_MAX = 2_048;
/** How many keys of an expired lease are deleted at one revision. */
export const ENDED_KEYS_MAX = 1_024;
const ENDED_BYTES_EACH = 1_024;
const REVOKED_MAX = 16_384;
const LISTED_MAX = 4_096;

const NO_LEASE = "\0".repeat(8);

export type Sender = Pick<ExecutionContext, "client" | "allRights">;

export interface LeaseLimits {
  readonly leasesMax: number;
  readonly leasesPerClientMax: number;
}

/** The restrictions that parties and quotas put on leases. */
export interface LeaseAccess {
  /** @throws Refusal if the sender of the command may not have another lease */
  checkNewLease(): void;
  /** @throws Refusal if the sender may not delete one of a lease's keys */
  checkRevocation(keys: Iterable<string>, work: Work): void;
  /** Whether a rule keeps the key when its lease, which `holder` has, ends. */
  outlivesLease(key: string, holder: Digest): boolean;
  /** The other owners whose leases the sender may use and list. Null if there are none. */
  oversight(sender: Sender): ((owner: Digest) => boolean) | null;
}

export interface LeasesOptions {
  /** Overridden only in tests. */
  readonly limits?: LeaseLimits | undefined;
  readonly access: LeaseAccess;
  readonly count?: LeaseCounter;
}

const LIMITS: LeaseLimits = { leasesMax: LEASES_MAX, leasesPerClientMax: LEASES_PER_CLIENT_MAX };

const NOT_FOUND = refused("LEASE_NOT_FOUND", LEASE_ENDED_TEXT);
const NOT_YOURS = refused(
  "NOT_PERMITTED",
  "the lease belongs to another client; only that client and clients with all rights may use it",
);
const OF_ANOTHER_PARTY = refused(
  "NOT_PERMITTED",
  "the lease belongs to another party; while there are rules or quotas, no rights reach it",
);
const CHOSEN_BY_ANOTHER = refused("LEASE_NOT_FOUND", LEASE_CHOSEN_TEXT);
const SHARED_BY_ANOTHER = refused("LEASE_NOT_FOUND", LEASE_SHARED_TEXT);
const KEEPS_OTHER_KEYS = refused(
  "REFUSED",
  "unrelated keys with a TTL share this lease, so it cannot be renewed; write the key again with a TTL instead",
);
const HOLDS_OTHER_KEYS = refused(
  "REFUSED",
  "unrelated keys with a TTL share this lease; delete the key instead, or name the lease's owner to delete them all",
);

const isTtl = (seconds: number): boolean => seconds >= LEASE_SECONDS_MIN && seconds <= LEASE_SECONDS_MAX;
const wrongTtl = (seconds: number): ResultOf<"refused"> =>
  refused(
    "INVALID_ARGUMENT",
    `a lease lasts from ${LEASE_SECONDS_MIN} to ${LEASE_SECONDS_MAX} seconds, not ${seconds}`,
  );

const notYours = ({ allRights }: Sender): ResultOf<"refused"> => (allRights ? OF_ANOTHER_PARTY : NOT_YOURS);

export class Leases {
  readonly #table: LeaseTable;
  readonly #store: LeasedStore;
  readonly #level: () => number;
  readonly #limits: LeaseLimits;
  readonly #access: LeaseAccess;
  /** How many more leases of revoked clients this batch may examine. */
  #revokedLeft = REVOKED_MAX;

  constructor(entries: LeaseEntries, store: LeasedStore, level: () => number, options: LeasesOptions) {
    const { limits = LIMITS, access, count } = options;
    this.#table = new LeaseTable(entries, count);
    this.#access = access;
    this.#store = store;
    this.#level = level;
    this.#limits = limits;
  }

  // ---- loading at startup

  static owns(name: string): boolean {
    return name.startsWith(LEASE_SPACE);
  }

  /** @throws Malformed */
  load(name: string, value: Uint8Array): void {
    this.#table.load(name, value);
    if (this.#table.revoked.size > 0 && this.#level() < SINCE.requestBounds) throw new Malformed("TRAILING_BYTES");
  }

  /**
   * Builds the index of keys by lease. Call it once, after all entries were loaded and before the first batch.
   * @throws QuorateError STORAGE_DAMAGED if a key has a lease that does not exist
   */
  loaded(): void {
    if (this.#store.index((lease) => this.#table.get(lease) !== undefined)) return;
    throw new QuorateError("STORAGE_DAMAGED", "the stored state lacks the lease of a key", { store: "state" });
  }

  get heldBytes(): number {
    return this.#table.heldBytes + this.#store.heldBytes;
  }

  // ---- lease expiry

  beginBatch(batch: BatchTime): void {
    this.#table.beginBatch(batch);
    this.#revokedLeft = REVOKED_MAX;
  }

  endBatch(): void {
    this.#endRevoked();
    let left = ENDED_MAX;
    for (let due = this.#table.due(left); due.length > 0; due = this.#table.due(left)) {
      let ended = 0;
      let unfinished: Lease | null = null;
      for (const lease of due) {
        if (left <= 0 || unfinished) break;
        const { work, more } = this.#expireKeys(lease, Math.min(left, ENDED_KEYS_MAX));
        left -= Math.min(left, Math.max(1, work));
        if (more) unfinished = lease;
        else ended += 1;
      }
      this.#table.removeFirst(due.slice(0, ended));
      if (unfinished) this.#table.move(unfinished, OVER);
    }
    this.#table.endBatch();
  }

  /** Leases with keys are left to expire, because the holder may still rely on a lock. */
  endEmpty(clients: ReadonlySet<Digest>): void {
    const owners = [...clients].filter((client) => this.#table.countOf(client) > 0).sort();
    if (this.#level() < SINCE.requestBounds) {
      this.#table.removeAll(owners.flatMap((client) => this.#emptyOf(client)));
      return;
    }
    for (const client of owners) this.#table.revoked.add(client);
    this.#endRevoked();
  }

  /**
   * Call before each ordered command. If its sender was revoked, it has rights again. It must not lose the leases that
   * it now uses, or prolong its turn with new ones.
   */
  beginCommand(client: Digest): void {
    if (this.#table.revoked.size > 0) this.#table.revoked.delete(client);
  }

  /** Invariant 8. */
  #endRevoked(): void {
    for (const client of this.#table.revoked) {
      const left = this.#revokedLeft;
      if (left <= 0) return;
      const ids = sortedKeys(this.#emptyOf(client));
      this.#revokedLeft -= Math.max(1, this.#table.countOf(client));
      if (ids.length <= left) this.#table.revoked.delete(client);
      this.#table.removeAll(ids.slice(0, left));
    }
  }

  #emptyOf(client: Digest): string[] {
    return this.#table.idsOf(client).filter((id) => !this.#store.hasKeys(id));
  }

  get wakeMs(): number | null {
    const { first, batchMs, nowMs } = this.#table;
    if (!first) return null;
    if (this.#table.revoked.size > 0) return batchMs;
    return batchMs + Math.max(0, Math.min(first.endMs - nowMs, LEASE_STEP_MS_MAX));
  }

  /** Deletes some of the lease's keys at one revision, and detaches those among them that a rule keeps. */
  #expireKeys(lease: Lease, workMax: number): { readonly work: number; readonly more: boolean } {
    const { keys, more } = this.#firstKeys(lease, workMax);
    const deleted: string[] = [];
    const kept: string[] = [];
    const { cluster } = this.#table;
    const guardsQueues = this.#level() >= SINCE.lockQueues;
    // A key that is queued by its name would block its lock for ever.
    const stays = (key: string): boolean =>
      this.#access.outlivesLease(key, lease.owner.client) && !(guardsQueues && isQueued(cluster, key, ""));
    for (const key of keys) (stays(key) ? kept : deleted).push(key);
    this.#store.deleteUnder(lease.id, deleted);
    let work = deleted.length;
    if (this.#level() >= SINCE.requestBounds)
      for (const { length } of deleted) work += Math.floor(length / ENDED_BYTES_EACH);
    for (const key of kept) {
      if (work >= workMax) return { work, more: true };
      // The key leaves its queue, so its holder's guard must become false.
      const anew = guardsQueues && isQueued(cluster, key, lease.id);
      work += (anew ? 2 : 1) + Math.floor(this.#store.detach(lease.id, key, { anew }) / ENDED_BYTES_EACH);
    }
    return { work, more };
  }

  /** At most `keysMax` keys of the lease that one revision can delete. `count` is called for each. */
  #firstKeys(
    lease: Lease,
    keysMax: number,
    count = (_key: string) => {},
  ): { readonly keys: string[]; readonly more: boolean } {
    const keys: string[] = [];
    let bytes = 0;
    let more = false;
    for (const key of this.#store.keysOf(lease.id)) {
      bytes += key.length;
      more = keys.length === keysMax || bytes > DELETED_KEY_BYTES_MAX;
      if (more) break;
      count(key);
      keys.push(key);
    }
    return { keys, more };
  }

  // ---- clients' commands

  ownerOf(lease: string): Digest | null {
    return this.#table.get(lease)?.owner.client ?? null;
  }

  /** Null if the sender may use the lease. */
  refusal(lease: string, sender: Sender): ResultOf<"refused"> | null {
    const found = this.#find(lease);
    if (!found) return NOT_FOUND;
    if (this.#isHidden(found, sender)) return found.isShared ? SHARED_BY_ANOTHER : CHOSEN_BY_ANOTHER;
    return this.#mayUse(found, sender) ? null : notYours(sender);
  }

  /** A key that left a lock's queue, or joined it ahead of others, would give two holders. @throws Refusal */
  checkQueues(writes: readonly StoreWrite[]): void {
    if (this.#level() < SINCE.lockQueues || this.#table.size === 0) return;
    const { cluster } = this.#table;
    for (const { key, value, lease } of writes) {
      const before = value === null ? lease : (this.#store.find(key)?.lease ?? lease);
      if (before === lease || !(isQueuedByLease(cluster, key, before) || isQueuedByLease(cluster, key, lease)))
        continue;
      const why = "a key that is named after its lease is in a lock's queue, which a write cannot join or leave";
      refuse("INVALID_ARGUMENT", `${keyText(key)} must keep its lease or lack of one: ${why}; delete the key first`);
    }
  }

  /** @throws Refusal */
  grant({ id: wanted, seconds }: StoreCommandOf<"grantLease">, client: Digest): StoreResult {
    if (!isTtl(seconds)) return wrongTtl(seconds);
    const chosen = wanted && latin1(wanted);
    if (chosen === NO_LEASE) return refused("INVALID_ARGUMENT", "eight zero bytes are no id of a lease");
    if (chosen !== null && this.#table.get(chosen)) {
      return refused("LEASE_EXISTS", "there is a lease with this id; choose another id, or none");
    }
    const protectsIds = this.#level() >= SINCE.protectedLeases;
    if (chosen !== null && protectsIds && this.#table.isOfReplicas(chosen)) {
      return refused("LEASE_EXISTS", "only the replicas may choose this id; choose another id, or none");
    }
    const newId = () => chosen ?? (protectsIds ? this.#table.newReservedId() : this.#table.newCountedId());
    const lease = { client, seconds, endMs: this.#endAfter(seconds), isShared: false };
    return answered(() => ({ type: "leaseGranted", id: bytesOf(this.#add(lease, newId)), seconds }));
  }

  /** Invariant 7. @throws Refusal */
  share({ seconds }: StoreCommandOf<"shareLease">, client: Digest): StoreResult {
    if (!isTtl(seconds)) return wrongTtl(seconds);
    const endMs = roundedEndMs(this.#table.nowMs, seconds);
    const leftMs = endMs - this.#table.nowMs;
    const lease = { client, seconds: Math.ceil(leftMs / 1_000), endMs, isShared: true };
    const id = this.#table.sharedBy(client, endMs) ?? this.#add(lease, () => this.#table.newReservedId());
    return { type: "leaseShared", id: bytesOf(id), leftMs };
  }

  /** Returns the id. @throws Refusal */
  #add(lease: Omit<NewLease, "id">, newId: () => string | null): string {
    const { client } = lease;
    const { leasesMax, leasesPerClientMax } = this.#limits;
    if (this.#table.size >= leasesMax) refuse("REFUSED", `there are ${leasesMax} leases, and no room for more`);
    if (this.#table.countOf(client) >= leasesPerClientMax) {
      refuse("REFUSED", `this client has ${leasesPerClientMax} leases, and may not have more`);
    }
    this.#access.checkNewLease();
    const id = newId() ?? refuse("REFUSED", "the replicas have used up their ids of leases; choose an id");
    this.#table.add({ id, ...lease });
    return id;
  }

  /** 0 if the lease is missing or has ended. */
  leftMsOf(id: string): number {
    const lease = this.#find(id);
    return lease ? this.#stateOf(lease).leftMs : 0;
  }

  /** Renews all the leases, or none if the client may not use one of them. */
  keep(command: StoreCommandOf<"keepLeases">, sender: Sender): StoreResult {
    const ids = command.ids.map(latin1);
    const find = (id: string): Lease | null => {
      const lease = this.#find(id);
      return lease && !this.#isHidden(lease, sender) ? lease : null;
    };
    const leases = ids.map(find);
    if (leases.some((lease) => lease && !this.#mayUse(lease, sender))) return notYours(sender);
    if (this.#level() >= SINCE.sharedRenewals && leases.some((lease) => lease?.isShared)) return KEEPS_OTHER_KEYS;
    const seconds = ids.map((id) => {
      // Look the lease up again: ids may repeat, and `move` replaces the object.
      const lease = find(id);
      if (lease) this.#table.move(lease, this.#endAfter(lease.seconds));
      return lease?.seconds ?? 0;
    });
    return { type: "leasesKept", seconds };
  }

  revoke(command: StoreCommandOf<"revokeLease" | "revokeLeaseAt">, sender: Sender, work: Work): StoreResult {
    const id = latin1(command.id);
    const refusal = this.refusal(id, sender);
    if (refusal) return refusal;
    if (this.#level() >= SINCE.sharedRevocations && this.#find(id)?.isShared) return HOLDS_OTHER_KEYS;
    return answered(() => this.#end(id, work, command.type === "revokeLeaseAt" ? command.revision : null));
  }

  revokeOf({ id, owner }: StoreCommandOf<"revokeLeaseOf">, sender: Sender, work: Work): StoreResult {
    const lease = this.#find(latin1(id));
    if (lease?.owner.client !== latin1(owner)) return NOT_FOUND;
    return this.#mayUse(lease, sender) ? answered(() => this.#end(lease.id, work)) : notYours(sender);
  }

  /** From level 6 on, leaves out the keys that the client may not read. */
  show({ id, keys: wanted, after }: StoreCommandOf<"lease">, context: ExecutionContext, work: Work): StoreResult {
    const refusal = this.refusal(latin1(id), context);
    if (refusal) return refusal;
    const lease = this.#table.get(latin1(id)) as Lease;
    const readable = this.#level() >= SINCE.protectedLeases ? (context.readPrefixes ?? [""]) : null;
    const keys: Uint8Array[] = [];
    const page = (more: boolean): StoreResult => ({ type: "lease", lease: this.#stateOf(lease), keys, more });
    if (!wanted) return page(false);
    return answered(() => {
      let bytes = 0;
      for (const key of this.#store.keysOf(lease.id, after === null ? "" : `${latin1(after)}\0`)) {
        if (readable) work.judge(key);
        if (readable && !coversKey(readable, key)) continue;
        bytes += key.length;
        if (keys.length === RANGE_ENTRIES_MAX || (keys.length > 0 && bytes > RANGE_BYTES_MAX)) return page(true);
        work.copyKey(key);
        keys.push(bytesOf(key));
      }
      return page(false);
    });
  }

  /** @throws Refusal */
  list({ after }: StoreCommandOf<"leases">, sender: Sender, work?: Work): StoreResult {
    const oversees = this.#access.oversight(sender);
    if (!oversees) return refused("NOT_PERMITTED", "only clients with all rights may see the leases of all clients");
    const leases: LeaseState[] = [];
    const verdicts = new Map<Digest, boolean>();
    for (const lease of this.#table.above(after === null ? NO_LEASE : latin1(after))) {
      if (leases.length === LISTED_MAX) return { type: "leases", leases, more: true };
      if (!recall(verdicts, lease.owner.client, oversees)) work?.skip();
      else if (lease.endMs !== OVER) {
        work?.report(1);
        leases.push(this.#stateOf(lease));
      }
    }
    return { type: "leases", leases, more: false };
  }

  /** Null if the lease is missing or has ended. */
  #find(id: string): Lease | null {
    const lease = this.#table.get(id);
    return lease && lease.endMs !== OVER ? lease : null;
  }

  #isHidden({ id, owner, isShared }: Lease, { client }: Sender): boolean {
    const isPrivate = isShared || (this.#level() >= SINCE.protectedLeases && !this.#table.isOfReplicas(id));
    return owner.client !== client && isPrivate;
  }

  #mayUse({ owner }: Lease, sender: Sender): boolean {
    return owner.client === sender.client || this.#access.oversight(sender)?.(owner.client) === true;
  }

  #endAfter(seconds: number): number {
    return this.#table.nowMs + seconds * 1_000;
  }

  /**
   * Deletes as many keys as one command may; the rest are deleted at the end of this and later batches.
   * @throws Refusal if the batch has deleted too many keys, the sender may not delete one, or the lease may hold a lock
   * and have been granted after `grantedBy`
   */
  #end(id: string, work: Work, grantedBy: number | null = null): StoreResult {
    const lease = this.#table.get(id) as Lease;
    this.#access.checkRevocation(this.#store.keysOf(id), work);
    const { keys, more } = this.#firstKeys(lease, DELETED_KEYS_MAX, (key) => work.remove(key));
    if (grantedBy !== null && !keys.some((key) => this.#hasHadLeaseSince(key, grantedBy))) {
      const mayHoldLock = more || keys.some((key) => isQueued(this.#table.cluster, key, id));
      if (mayHoldLock) refuse("CONFLICT", `no key shows that the lease was granted by revision ${grantedBy}`);
    }
    work.beginChanges();
    const revision = this.#store.deleteUnder(id, keys);
    if (more) this.#table.move(lease, OVER);
    else this.#table.remove(lease);
    return { type: "leaseRevoked", revision, deleted: keys.length };
  }

  /** A key that is queued by its lease has had that lease for its whole life. */
  #hasHadLeaseSince(key: string, revision: number): boolean {
    const { createRevision, modRevision, lease } = this.#store.find(key) as Version;
    return (isQueuedByLease(this.#table.cluster, key, lease) ? createRevision : modRevision) <= revision;
  }

  #stateOf({ id, owner, seconds, endMs }: Lease): LeaseState {
    const leftMs = Math.max(0, endMs - this.#table.nowMs);
    return { id: bytesOf(id), owner: bytesOf(owner.client), seconds, leftMs };
  }
}
