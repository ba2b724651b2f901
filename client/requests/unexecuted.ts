/**
 * Tracks which writes of an expired session were never executed, and so can be resent in a new session (protocol
 * section 3, "Expired sessions"). Only the replicas' reports count (protocol/gateway/client-frames.ts). A report
 * *clears* a write (shows it unexecuted) if the write was first sent after that connection opened, and its sequence
 * number is above all that the replica executed since. Invariant: a write cleared by W members is never executed. One
 * of them is correct and saw every execution before the expiry, and an expired session executes nothing.
 */
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";

export class Unexecuted {
  /** For each member whose expiry report is pending: the lowest sequence number that the report can cover. */
  readonly #awaited = new Map<ReplicaId, number>();
  /** Per member: the sequence number from which it reports writes as unexecuted. */
  readonly #cleared = new Map<ReplicaId, number>();

  reset(): void {
    this.#awaited.clear();
    this.#cleared.clear();
  }

  connected(member: ReplicaId, nextSequence: number): void {
    this.#awaited.set(member, nextSequence);
  }

  reported(member: ReplicaId, executedUpTo: number): void {
    const first = this.#awaited.get(member);
    this.#awaited.delete(member);
    if (first !== undefined && !this.#cleared.has(member)) this.#cleared.set(member, Math.max(first, executedUpTo + 1));
  }

  /** Stops waiting for a report: the connection is lost, or the replica's release sends none. */
  giveUp(member: ReplicaId): void {
    this.#awaited.delete(member);
  }

  /** Returns "cleared" if the write was provably never executed, or "open" if more reports may prove that. */
  verdict(sequence: number, { weakQuorum }: Pick<View, "weakQuorum">): "cleared" | "open" | "unknown" {
    const covering = (firsts: ReadonlyMap<ReplicaId, number>): ReplicaId[] =>
      [...firsts].flatMap(([member, first]) => (first <= sequence ? [member] : []));
    const cleared = covering(this.#cleared);
    if (cleared.length >= weakQuorum) return "cleared";
    return new Set([...cleared, ...covering(this.#awaited)]).size >= weakQuorum ? "open" : "unknown";
  }
}
