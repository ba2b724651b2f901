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

/** When the member last made each claim. */
type Heard = Readonly<Record<Holding, Map<Digest, number>>>;

export class Holders {
  readonly #members: ReadonlyMap<ReplicaId, Heard>;

  constructor(view: View) {
    this.#members = new Map(view.members.map(({ id }) => [id, { forwarded: new Map(), named: new Map() }]));
  }

  add(replica: ReplicaId, kind: Holding, digest: Digest, atUs: number): void {
    const heard = this.#members.get(replica)?.[kind];
    heard?.delete(digest);
    if (heard) keepNewest(heard.set(digest, atUs), HAVE_DIGESTS_MAX);
  }

  count(digest: Digest): number {
    return [...this.#members.values()].filter((heard) => heard.forwarded.has(digest) || heard.named.has(digest)).length;
  }

  countForwarders(digest: Digest): number {
    return [...this.#members.values()].filter(({ forwarded }) => forwarded.has(digest)).length;
  }

  /** Reports and forgets the holders of a request that has arrived. */
  take(digest: Digest, tell: (replica: ReplicaId, kind: Holding, atUs: number) => void): void {
    for (const [replica, { forwarded, named }] of this.#members) {
      if (named.size > 0 && named.delete(digest)) tell(replica, "named", 0);
      const atUs = forwarded.size > 0 ? forwarded.get(digest) : undefined;
      if (atUs !== undefined && forwarded.delete(digest)) tell(replica, "forwarded", atUs);
    }
  }
}

/**
 * Keeps the newest `max` entries, and at most 1/64 more. It evicts in batches, because V8 walks over all deleted
 * entries to find the oldest.
 */
export function keepNewest(known: Set<Digest> | Map<Digest, unknown>, max: number): void {
  if (known.size > max + max / 64) evictOldest(known, max);
}
