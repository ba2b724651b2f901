/**
 * Stores which members want which regency (protocol section 5). A STOP can also name clients: those whose unproven requests kept
 * its sender from voting. A STOP for a regency also counts for all lower regencies. So only the newest STOP of each member is stored, and
 * the memory is bounded by the number of members, whatever they send.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

interface Stop {
  readonly regency: number;
  readonly named: readonly Digest[];
}

export class Stops {
  readonly #newest = new Map<ReplicaId, Stop>();

  /** Adds a STOP. Returns false if this member has already asked for this regency or a higher one. */
  add(sender: ReplicaId, stop: Stop): boolean {
    const known = this.#newest.get(sender);
    if (known && known.regency >= stop.regency) return false;
    this.#newest.set(sender, stop);
    return true;
  }

  namedOf(sender: ReplicaId): readonly Digest[] {
    return this.#newest.get(sender)?.named ?? [];
  }

  /** Returns the highest regency that at least `count` members want, or 0. */
  reached(count: number): number {
    const wanted = [...this.#newest.values()].map((stop) => stop.regency).sort((a, b) => b - a);
    return wanted[count - 1] ?? 0;
  }

  /**
   * A STOP can name clients whose unproven requests kept its sender from voting. This function returns how many members named clients when
   * they asked for this regency or a higher one.
   */
  naming(regency: number): number {
    return [...this.#newest.values()].filter((stop) => stop.regency >= regency && stop.named.length > 0).length;
  }

  /**
   * Returns, in sorted order, the clients that at least `count` members name in their newest STOP. The unproven requests of these clients
   * kept the members from voting.
   */
  namedBy(count: number): Digest[] {
    const counts = new Map<Digest, number>();
    for (const { named } of this.#newest.values()) {
      for (const client of new Set(named)) counts.set(client, (counts.get(client) ?? 0) + 1);
    }
    return [...counts]
      .filter(([, number]) => number >= count)
      .map(([client]) => client)
      .sort();
  }
}
