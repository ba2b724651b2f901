/**
 * The leases with which a restored cluster begins. docs/internals/snapshot-format.md, "Restored leases", has the
 * invariants.
 */
import { copyOf, type Digest } from "../../protocol/base/bytes.ts";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";
import { OFFER_PREFIX } from "../../protocol/governance/rules.ts";
import { isQueued } from "../../protocol/store/lock-queue.ts";
import { roundedEndMs, stepMsOf } from "../../protocol/store/ttl-step.ts";
import type { Version } from "../service/store/contract.ts";
import type { BaseHeader } from "../service/store/entries.ts";
import { type Lease, LeaseTable, type NewLease, OVER } from "../service/store/lease-table.ts";
import type { Entry } from "./image-file.ts";

/** The end of a shared lease is rounded up, so it can last a step longer than any TTL. */
const SECONDS_MAX = LEASE_SECONDS_MAX + stepMsOf(LEASE_SECONDS_MAX) / 1_000;

export interface RestoredClusters {
  /** The ids of the snapshot's cluster, and of the one that is founded. */
  readonly old: Digest;
  readonly founded: Digest;
}

interface RestoredStore {
  readonly keys: Iterable<readonly [key: string, version: Version]>;
  /** The new cluster's first revision. */
  readonly revision: number;
  /** If false, the keys with a lease stay out. */
  readonly keepsLeases: boolean;
}

/** The shortest way to write an id that the replicas chose. */
const LEASE_ID_DIGITS = 16;

/** Whether a key is in a lock's queue without a lease, as after a plain put by its holder. */
export function isOrphan(cluster: Digest, key: string, lease: string): boolean {
  // Most keys are ruled out by their length, which is much faster than parsing them.
  const mayNameLease = lease === "" && key.length - key.lastIndexOf("/") > LEASE_ID_DIGITS;
  // A new revision could make a void offer count again.
  return mayNameLease && !key.startsWith(OFFER_PREFIX) && isQueued(cluster, key, "");
}

export class RestoredLeases {
  readonly #keepsLeases: boolean;
  readonly #old: LeaseTable;
  readonly #oldCluster: Digest;
  readonly #entries = new Map<string, Uint8Array>();
  readonly #table = new LeaseTable({
    set: (name, value) => this.#entries.set(name, copyOf(value)),
    delete: (name) => this.#entries.delete(name),
  });
  /** The new ids, by the old ones. */
  readonly #ids = new Map<string, string>();

  /** The keys that are created anew, with their new revision and their old `modRevision`. */
  readonly #anew = new Map<string, { readonly revision: number; readonly former: number }>();

  constructor(old: LeaseTable, clusters: RestoredClusters, store: RestoredStore) {
    this.#keepsLeases = store.keepsLeases;
    this.#old = old;
    this.#oldCluster = clusters.old;
    this.#numberAnew(store);
    const counter = old.foundingEntry;
    if (counter) {
      this.#entries.set(...counter);
      this.#table.load(...counter);
    }
    this.#table.beginBatch({ instance: 0, timestampMs: 0, elapsedMs: 0, cluster: clusters.founded });
  }

  /** A key's header in the new cluster, or null if it stays out. The new ids follow from the order of the calls. */
  restore(key: string, version: Version): BaseHeader | null {
    const old = this.#keptLease(key, version);
    if (!old && version.lease !== "") return null;
    const lease = old ? this.#leaseFor(old, version) : "";
    const revision = this.#anew.get(key)?.revision;
    if (revision !== undefined) return { createRevision: revision, modRevision: revision, version: 1, lease };
    const offered = key.startsWith(OFFER_PREFIX) ? this.#anew.get(key.slice(OFFER_PREFIX.length)) : undefined;
    const modRevision = offered && version.modRevision >= offered.former ? offered.revision : version.modRevision;
    return { createRevision: version.createRevision, modRevision, version: version.version, lease };
  }

  /** The entries of the leases and of their clock, in key order. This must be the last call. */
  finish(): Entry[] {
    this.#table.endBatch();
    return [...this.#entries].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  #keptLease(key: string, { lease }: Version): Lease | undefined {
    if (!this.#keepsLeases) return undefined;
    // Only a forged state lacks the lease of a key that has one.
    return lease === "" || isQueued(this.#oldCluster, key, lease) ? undefined : this.#old.get(lease);
  }

  /** Uses the highest revisions, because the old cluster went on to use those just above the snapshot's. */
  #numberAnew({ keys, revision }: RestoredStore): void {
    const held: { key: string; created: number; former: number }[] = [];
    for (const [key, version] of keys) {
      const lease = this.#keptLease(key, version);
      // A new revision could make a void offer count again.
      if (lease ? !key.startsWith(OFFER_PREFIX) : isOrphan(this.#oldCluster, key, version.lease))
        held.push({ key, created: version.createRevision, former: version.modRevision });
    }
    held.sort((a, b) => a.created - b.created);
    const first = revision - held.length + 1;
    for (const [at, { key, former }] of held.entries()) this.#anew.set(key, { revision: first + at, former });
  }

  #leaseFor(old: Lease, version: Version): string {
    // A forged TTL could overflow the end, and so halt every replica.
    const granted = Math.min(Math.max(old.seconds, LEASE_SECONDS_MIN), SECONDS_MAX);
    const { client } = old.owner;
    const hasEnded = old.endMs <= this.#old.nowMs;
    if (hasEnded || !old.isShared) {
      const endMs = hasEnded ? OVER : 1_000 * granted;
      return this.#ids.getOrInsertComputed(old.id, () =>
        this.#grant({ client, seconds: granted, endMs, isShared: false }),
      );
    }
    const seconds = Math.min(granted, this.#ttlOf(old, version));
    const endMs = 1_000 * seconds;
    return this.#table.sharedBy(client, endMs) ?? this.#grant({ client, seconds, endMs, isShared: true });
  }

  /**
   * Keys share a lease by their end, so a key with a TTL of seconds can be in a lease of days. Rounded up to a step.
   */
  #ttlOf({ endMs }: Lease, version: Version): number {
    const { nowMs, batchMs } = this.#old;
    const ageMs = Math.max(0, batchMs - (version.stamp?.()?.timeMs ?? 0));
    const seconds = Math.min(Math.max((ageMs + endMs - nowMs) / 1_000, LEASE_SECONDS_MIN), SECONDS_MAX);
    return roundedEndMs(0, seconds) / 1_000;
  }

  #grant(lease: Omit<NewLease, "id">): string {
    // There are far more such ids than a state can have leases.
    const id = this.#table.newReservedId() as string;
    this.#table.add({ id, ...lease });
    return id;
  }
}
