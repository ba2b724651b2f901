/**
 * The entries of all leases (docs/internals/store.md, "Leases"), in memory and in the replicated state.
 *
 * Invariants
 * 1. The entries depend only on the executed batches, not on how these were divided into groups.
 * 2. Leases are sorted by end, then by id. Nothing depends on the order of a Map.
 * 3. A lease with the end `OVER` cannot be renewed, and waits for the deletion of its last keys. It sorts before all
 *    others.
 * 4. No entry is overwritten: a change deletes the old entry and writes one with a new name.
 * 5. An owner has at most one shared lease for each end. A lease whose end moves is no longer shared.
 * 6. Each client in `revoked` has a lease. So the clock's entry, which lists them, is written in every batch.
 *
 *   o end u53, id (8 bytes)  -> owner (32 bytes), seconds u53, the byte 1 (only if the lease is shared)
 *   o instance u53 -> time on the lease clock in this batch u53, time of the batch u53, number of counted ids u53,
 *                     number of reserved ids u53 (unless it is 0 and last), the `revoked` clients (32 bytes each)
 */
import { compareLatin1, type Digest, latin1, latin1Slice } from "../../../protocol/base/bytes.ts";
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { type Batch, elapsedMsOf, UNSTATED_MS_MAX } from "../../../protocol/ordering/batch.ts";
import { isCounted, isReserved, RESERVED_IDS, reservedId } from "../../../protocol/store/lease-ids.ts";
import type { OrderedBatch, ServiceState } from "../contract.ts";
import { buildTreeOf, deleteAll, newTree, sortedKeys, type Tree } from "../sorted-tree.ts";
import { numberName } from "../state.ts";
import { LEASE_SPACE, numberAtStart, numberIn } from "./entries.ts";

/** The end time of a lease that is being deleted (invariant 3). Every other end is higher. */
export const OVER = 0;
const INSTANCE_BYTES = 8;
const END_BYTES = 8;
const ID_BYTES = 8;
const NAME_BYTES = LEASE_SPACE.length + END_BYTES + ID_BYTES;
const OWNER_BYTES = 32;
const SHARED = 1;
/** The approximate size of a lease in memory. */
const LEASE_BYTES = 210;

/**
 * The maximum interval between batches while leases exist. Keeps the lease clock accurate when batches carry no elapsed
 * time.
 */
export const LEASE_STEP_MS_MAX = UNSTATED_MS_MAX;

export type BatchTime = Pick<OrderedBatch, "instance" | "timestampMs" | "elapsedMs" | "cluster">;

export type LeaseEntries = Pick<ServiceState, "set" | "delete">;

/** Called when a client gains (1) or loses (-1) a lease. */
export type LeaseCounter = (owner: Digest, sign: 1 | -1) => void;

interface Owner {
  readonly client: Digest;
  /** The ids of its leases; "" before the first. Many owners have one lease, and need no Set. */
  ids: string | Set<string>;
  /** The ids of its shared leases, by their end. A false state could make numeric keys collide in the Map. */
  shared?: Map<string, string>;
}

export interface Lease {
  readonly id: string;
  readonly owner: Owner;
  readonly seconds: number;
  /** The expiry time, on the lease clock. */
  readonly endMs: number;
  readonly name: string;
  /** Whether `shareLease` may return it. */
  readonly isShared: boolean;
}

export type NewLease = Omit<Lease, "owner" | "name"> & { readonly client: Digest };

export class LeaseTable {
  /** The revoked clients whose leases without keys have not all ended yet, in the order of their turns. */
  readonly revoked = new Set<Digest>();
  readonly #entries: LeaseEntries;
  readonly #count: LeaseCounter;
  readonly #byId = newTree<Lease>();
  /** A list until `#byEnd` is first needed, because building a tree is faster than inserting into it. */
  #ends: Lease[] | Tree<Lease> = [];
  readonly #owners = new Map<Digest, Owner>();
  readonly #writer = new Writer(64);
  #clock = new LeaseClock();
  /** The number of allocated lease ids of each kind (protocol/store/lease-ids.ts). */
  #countedIds = 0;
  #reservedIds = 0;
  #cluster = "\0".repeat(32) as Digest;
  #instance = 0;
  #clockName: string | null = null;
  /** The clock or the number of ids has changed in this batch. */
  #changed = false;

  constructor(entries: LeaseEntries, count: LeaseCounter = () => undefined) {
    this.#entries = entries;
    this.#count = count;
  }

  /** @throws Malformed */
  load(name: string, value: Uint8Array): void {
    const reader = new Reader(value);
    if (name.length === LEASE_SPACE.length + INSTANCE_BYTES) {
      if (this.#clockName !== null) throw new Malformed("LEASE_CLOCK_TWICE");
      this.#clockName = name;
      numberIn(name);
      this.#clock = new LeaseClock(reader.u53(), reader.u53());
      this.#countedIds = reader.u53();
      if (reader.left > 0) this.#reservedIds = reader.u53();
      while (reader.left > 0) this.revoked.add(latin1(reader.raw(OWNER_BYTES)) as Digest);
    } else {
      if (name.length !== NAME_BYTES) throw new Malformed(name.length < NAME_BYTES ? "TRUNCATED" : "TRAILING_BYTES");
      const endMs = numberAtStart(name);
      const id = name.slice(-ID_BYTES);
      reader.skip(OWNER_BYTES);
      const client = latin1Slice(value, 0, OWNER_BYTES) as Digest;
      const seconds = reader.u53();
      const isShared = reader.left > 0;
      if (isShared && reader.u8() !== SHARED) throw new Malformed("LEASE_KIND");
      const before = this.size;
      this.#hold({ id, owner: this.#ownerOf(client), seconds, endMs, name, isShared });
      if (this.size === before) throw new Malformed("LEASE_TWICE");
    }
    reader.end();
  }

  /** Keyed by entry name, and thus sorted by end time, then by id. */
  get #byEnd(): Tree<Lease> {
    if (Array.isArray(this.#ends)) {
      const sorted = this.#ends.sort((a, b) => compareLatin1(a.name, b.name));
      this.#ends = buildTreeOf(sorted, ({ name }) => name);
    }
    return this.#ends;
  }

  get size(): number {
    return this.#byId.size;
  }

  get heldBytes(): number {
    return this.size * LEASE_BYTES;
  }

  get nowMs(): number {
    return this.#clock.nowMs;
  }

  get batchMs(): number {
    return this.#clock.batchMs;
  }

  get cluster(): Digest {
    return this.#cluster;
  }

  beginBatch(batch: BatchTime): void {
    const { instance, cluster } = batch;
    this.#cluster = cluster ?? this.#cluster;
    this.#instance = instance;
    this.#changed = this.size > 0;
    this.#clock.beginBatch(batch, this.#changed);
  }

  /** Stores the clock, if there were leases in this batch. */
  endBatch(): void {
    if (!this.#changed) return;
    if (this.size === 0) this.#clock.step();
    this.#writer.reset().u53(this.nowMs).u53(this.batchMs).u53(this.#countedIds);
    if (this.#reservedIds > 0 || this.revoked.size > 0) this.#writer.u53(this.#reservedIds);
    for (const client of this.revoked) this.#writer.rawLatin1(client);
    const value = this.#writer.finish();
    if (this.#clockName !== null) this.#entries.delete(this.#clockName);
    this.#clockName = LEASE_SPACE + latin1(this.#writer.reset().u53(this.#instance).view());
    this.#entries.set(this.#clockName, value);
  }

  /** The entry that carries this cluster's lease id counter over to a new cluster, or null if no ids were counted. */
  get foundingEntry(): readonly [name: string, value: Uint8Array] | null {
    if (this.#countedIds === 0) return null;
    const name = LEASE_SPACE + latin1(this.#writer.reset().u53(0).view());
    return [name, this.#writer.reset().u53(0).u53(0).u53(this.#countedIds).finish()];
  }

  get(id: string): Lease | undefined {
    return this.#byId.get(id);
  }

  get first(): Lease | undefined {
    const name = this.#byEnd.minKey();
    return name === undefined ? undefined : this.#byEnd.get(name);
  }

  due(max: number): Lease[] {
    const due: Lease[] = [];
    for (const [, lease] of this.#byEnd.entries()) {
      if (due.length === max || lease.endMs > this.nowMs) break;
      due.push(lease);
    }
    return due;
  }

  /** The leases with higher ids, sorted. */
  *above(id: string): Generator<Lease> {
    for (const [at, lease] of this.#byId.entries(id)) if (at !== id) yield lease;
  }

  idsOf(client: Digest): string[] {
    const ids = this.#owners.get(client)?.ids ?? [];
    return typeof ids === "string" ? [ids] : [...ids];
  }

  /** The id of the client's shared lease with this end. */
  sharedBy(client: Digest, endMs: number): string | undefined {
    return this.#owners.get(client)?.shared?.get(numberName(endMs));
  }

  countOf(client: Digest): number {
    const ids = this.#owners.get(client)?.ids;
    return typeof ids === "string" ? 1 : (ids?.size ?? 0);
  }

  /** Whether this id was generated by replicas, or is reserved for them at level 6. */
  isOfReplicas(id: string): boolean {
    return isReserved(id) || isCounted(id, this.#countedIds);
  }

  newCountedId(): string {
    let id: string;
    do {
      this.#countedIds += 1;
      id = latin1(this.#writer.reset().u53(this.#countedIds).view());
    } while (this.get(id));
    return id;
  }

  /** Returns null if all ids are used up. Skips ids that clients chose before level 6 and still hold. */
  newReservedId(): string | null {
    while (this.#reservedIds < RESERVED_IDS) {
      const id = reservedId(this.#cluster, this.#reservedIds++);
      if (!this.get(id)) return id;
    }
    return null;
  }

  add({ id, client, seconds, endMs, isShared }: NewLease): void {
    const added = { id, owner: this.#ownerOf(client), seconds, endMs, name: this.#nameOf(endMs, id), isShared };
    this.#changed = true;
    this.#hold(added);
    this.#write(added);
  }

  move(lease: Lease, endMs: number): void {
    if (lease.endMs === endMs) return;
    const { id, owner, seconds } = lease;
    const moved = { id, owner, seconds, endMs, name: this.#nameOf(endMs, id), isShared: false };
    if (lease.isShared) owner.shared?.delete(numberName(lease.endMs));
    this.#byEnd.delete(lease.name);
    this.#entries.delete(lease.name);
    this.#byId.set(id, moved);
    this.#byEnd.set(moved.name, moved);
    this.#write(moved);
  }

  remove(lease: Lease): void {
    this.#byId.delete(lease.id);
    this.#byEnd.delete(lease.name);
    this.#forget(lease);
  }

  /** The leases must exist. */
  removeAll(ids: readonly string[]): void {
    const names: string[] = [];
    deleteAll(this.#byId, sortedKeys(ids), (_, lease) => {
      this.#forget(lease);
      names.push(lease.name);
    });
    deleteAll(this.#byEnd, sortedKeys(names));
  }

  /** A faster `remove` for the earliest-expiring leases. */
  removeFirst(leases: readonly Lease[]): void {
    for (const lease of leases) this.#forget(lease);
    deleteAll(this.#byId, sortedKeys(leases.map(({ id }) => id)));
    const [first] = leases;
    const last = leases.at(-1);
    if (first && last) this.#byEnd.deleteRange(first.name, last.name, true);
  }

  /** Deletes a lease's entry and updates its owner. The caller must remove the lease from `#byId` and `#byEnd`. */
  #forget({ id, owner, name, endMs, isShared }: Lease): void {
    if (isShared) owner.shared?.delete(numberName(endMs));
    this.#entries.delete(name);
    if (typeof owner.ids === "object") owner.ids.delete(id);
    this.#count(owner.client, -1);
    if (typeof owner.ids === "object" && owner.ids.size > 0) return;
    this.#owners.delete(owner.client);
    this.revoked.delete(owner.client);
  }

  #ownerOf(client: Digest): Owner {
    let owner = this.#owners.get(client);
    if (!owner) {
      owner = { client, ids: "" };
      this.#owners.set(client, owner);
    }
    return owner;
  }

  #hold(lease: Lease): void {
    const { ids } = lease.owner;
    if (typeof ids === "object") ids.add(lease.id);
    else lease.owner.ids = ids === "" ? lease.id : new Set([ids, lease.id]);
    this.#count(lease.owner.client, 1);
    this.#byId.set(lease.id, lease);
    if (Array.isArray(this.#ends)) this.#ends.push(lease);
    else this.#ends.set(lease.name, lease);
    if (!lease.isShared) return;
    lease.owner.shared ??= new Map();
    lease.owner.shared.set(numberName(lease.endMs), lease.id);
  }

  #nameOf(endMs: number, id: string): string {
    return latin1(this.#writer.reset().rawLatin1(LEASE_SPACE).u53(endMs).rawLatin1(id).view());
  }

  #write({ name, owner, seconds, isShared }: Lease): void {
    this.#writer.reset().rawLatin1(owner.client).u53(seconds);
    if (isShared) this.#writer.u8(SHARED);
    this.#entries.set(name, this.#writer.view());
  }
}

/**
 * The clock for lease expiry. Each batch advances it by its elapsed time. An outage, a suspend or a clock jump advances
 * it by only one second.
 *
 * Invariants
 * 1. The clock never goes back.
 * 2. The clock stops while there is no lease, so a cluster without leases need not store it.
 */
class LeaseClock {
  #nowMs: number;
  #batchMs: number;

  constructor(nowMs = 0, batchMs = 0) {
    this.#nowMs = nowMs;
    this.#batchMs = batchMs;
  }

  /** Not a time of day: only differences are meaningful. */
  get nowMs(): number {
    return this.#nowMs;
  }

  get batchMs(): number {
    return this.#batchMs;
  }

  beginBatch(batch: Pick<Batch, "timestampMs" | "elapsedMs">, runs: boolean): void {
    if (runs) this.#nowMs += elapsedMsOf(batch, this.#batchMs);
    this.#batchMs = batch.timestampMs;
  }

  /** Called when the last lease ends, so that a later lease never reuses an end time and entry name. */
  step(): void {
    this.#nowMs += 1;
  }
}
