/**
 * Tracks which members claim to have a request that this replica lacks (protocol section 4, "Vouching"). Once the
 * request arrives, its entry in the queue takes over. The memory per member is bounded.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { evictOldest } from "../../../protocol/base/eviction.ts";
import { HAVE_DIGESTS_MAX } from "../../../protocol/base/limits.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";

/** How a member claimed a request: by FORWARD, which can be a reason to blame a leader, or only by HAVE. */
export type Holding = "forwarded" | "named";

type Heard = Readonly<Record<Holding, Set<Digest>>>;

export class Holders {
  readonly #members: ReadonlyMap<ReplicaId, Heard>;

  constructor(view: View) {
    this.#members = new Map(view.members.map(({ id }) => [id, { forwarded: new Set(), named: new Set() }]));
  }

  add(replica: ReplicaId, kind: Holding, digest: Digest): void {
    const heard = this.#members.get(replica);
    if (heard) keepNewest(heard[kind].add(digest), HAVE_DIGESTS_MAX);
  }

  count(digest: Digest): number {
    return [...this.#members.values()].filter((heard) => heard.forwarded.has(digest) || heard.named.has(digest)).length;
  }

  countForwarders(digest: Digest): number {
    return [...this.#members.values()].filter(({ forwarded }) => forwarded.has(digest)).length;
  }

  /** Reports and forgets the holders of a request that has arrived. */
  take(digest: Digest, tell: (replica: ReplicaId, kind: Holding) => void): void {
    for (const [replica, { forwarded, named }] of this.#members) {
      if (named.size > 0 && named.delete(digest)) tell(replica, "named");
      if (forwarded.size > 0 && forwarded.delete(digest)) tell(replica, "forwarded");
    }
  }
}

/** Keeps the newest `max` entries, and at most 1/64 more. It evicts in batches, because V8 walks over all deleted entries to find the oldest. */
export function keepNewest(known: Set<Digest> | Map<Digest, unknown>, max: number): void {
  if (known.size > max + max / 64) evictOldest(known, max);
}
