/**
 * Stores which requests the other members say they have (protocol section 4, "Who vouches"). This file stores that information
 * until this replica has the request itself. After that, the request's entry in the request queue stores it. The memory per member is
 * bounded, whatever a member sends.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { HAVE_DIGESTS_MAX } from "../../../protocol/base/limits.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";

/**
 * How a member said that it has a request. A FORWARD ("forwarded") contains the request itself, and can be a reason to blame a leader. A
 * HAVE ("named") only names the request.
 */
export type VoiceKind = "forwarded" | "named";

export interface Voice {
  readonly replica: ReplicaId;
  readonly kind: VoiceKind;
}

type Heard = Readonly<Record<VoiceKind, Set<Digest>>>;

export class Holders {
  readonly #members: ReadonlyMap<ReplicaId, Heard>;

  constructor(view: View) {
    this.#members = new Map(view.members.map(({ id }) => [id, { forwarded: new Set(), named: new Set() }]));
  }

  add({ replica, kind }: Voice, digest: Digest): void {
    const heard = this.#members.get(replica);
    if (heard) remember(heard[kind], digest, HAVE_DIGESTS_MAX);
  }

  /** Returns how many members said that they have this request. */
  count(digest: Digest): number {
    let count = 0;
    for (const { forwarded, named } of this.#members.values()) if (forwarded.has(digest) || named.has(digest)) count++;
    return count;
  }

  /**
   * Call this when this replica has received the request itself. The function calls `tell` for each member that reported the request, and
   * then removes these reports.
   */
  take(digest: Digest, tell: (replica: ReplicaId, kind: VoiceKind) => void): void {
    for (const [replica, { forwarded, named }] of this.#members) {
      if (named.size > 0 && named.delete(digest)) tell(replica, "named");
      if (forwarded.size > 0 && forwarded.delete(digest)) tell(replica, "forwarded");
    }
  }
}

/** Adds a digest to a bounded set. If the set is full, the oldest entry is removed. */
export function remember(known: Set<Digest>, digest: Digest, max: number): void {
  if (!known.has(digest) && known.size >= max) known.delete(known.values().next().value as Digest);
  known.add(digest);
}
