/**
 * Which members want which regency (protocol section 5). A STOP counts for all lower regencies too, so only the newest
 * of each member is kept. It *names* the clients whose unproven requests kept its sender from voting.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

interface Stop {
  readonly regency: number;
  readonly named: readonly Digest[];
}

export class Stops {
  readonly #newest = new Map<ReplicaId, Stop>();

  /** False if the STOP is not news. */
  add(sender: ReplicaId, stop: Stop): boolean {
    const known = this.#newest.get(sender);
    if (known && known.regency >= stop.regency) return false;
    this.#newest.set(sender, stop);
    return true;
  }

  namedOf(sender: ReplicaId): readonly Digest[] {
    return this.#newest.get(sender)?.named ?? [];
  }

  /** The highest regency that `count` members want, or 0. */
  reached(count: number): number {
    const wanted = [...this.#newest.values()].map((stop) => stop.regency).sort((a, b) => b - a);
    return wanted[count - 1] ?? 0;
  }

  /** How many members named clients in a STOP for this regency or a higher one. */
  naming(regency: number): number {
    return [...this.#newest.values()].filter((stop) => stop.regency >= regency && stop.named.length > 0).length;
  }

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
