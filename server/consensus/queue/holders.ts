/**
 * Tracks which members claim to have a request that this replica lacks (protocol section 4, "Vouching"). Once the
 * request arrives, its entry in the queue takes over. The memory per member is bounded.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { HAVE_DIGESTS_MAX } from "../../../protocol/base/limits.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";

/** How a member claimed a request: by FORWARD, which can be a reason to blame a leader, or only by HAVE. */
export type Holding = "forwarded" | "named";

export interface Holder {
  readonly replica: ReplicaId;
  readonly kind: Holding;
}

type Heard = Readonly<Record<Holding, Set<Digest>>>;

export class Holders {
  readonly #members: ReadonlyMap<ReplicaId, Heard>;

  constructor(view: View) {
    this.#members = new Map(view.members.map(({ id }) => [id, { forwarded: new Set(), named: new Set() }]));
  }

  add({ replica, kind }: Holder, digest: Digest): void {
    const heard = this.#members.get(replica);
    if (heard) remember(heard[kind], digest, HAVE_DIGESTS_MAX);
  }

  count(digest: Digest): number {
    let count = 0;
    for (const { forwarded, named } of this.#members.values()) if (forwarded.has(digest) || named.has(digest)) count++;
    return count;
  }

  countForwarders(digest: Digest): number {
    let count = 0;
    for (const { forwarded } of this.#members.values()) if (forwarded.has(digest)) count++;
    return count;
  }

  /** Reports and forgets the holders of a request that has arrived. */
  take(digest: Digest, tell: (replica: ReplicaId, kind: Holding) => void): void {
    for (const [replica, { forwarded, named }] of this.#members) {
      if (named.size > 0 && named.delete(digest)) tell(replica, "named");
      if (forwarded.size > 0 && forwarded.delete(digest)) tell(replica, "forwarded");
    }
  }
}

/**
 * Adds to a set that keeps its newest `max` entries, and at most 1/64 more. Eviction is batched because V8 walks over all
 * deleted entries to find the oldest one.
 */
export function remember(known: Set<Digest>, digest: Digest, max: number): void {
  known.add(digest);
  if (known.size <= max + max / 64) return;
  for (const oldest of known) {
    if (known.size <= max) return;
    known.delete(oldest);
  }
}
