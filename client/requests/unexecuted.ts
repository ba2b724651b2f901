/**
 * Tracks which writes of an expired session were never executed, so that the client may send them again in a new session (protocol
 * section 3, "Expired sessions"). Silence proves nothing; only the reports of replicas count (protocol/gateway/client-frames.ts).
 *
 * A report *clears* a write if the write was first sent after the report's connection was open, and has a higher sequence than any that the
 * replica executed since then. Invariant: a write that W members have cleared is never executed. One of them is correct: it would have seen
 * an execution up to the expiry, and nothing is executed in an expired session.
 */
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";

export class Unexecuted {
  /** For each connected member that has not reported yet: the first sequence that its report could clear. */
  readonly #awaited = new Map<ReplicaId, number>();
  /** For each member that has reported: the first sequence that it has cleared. */
  readonly #cleared = new Map<ReplicaId, number>();

  /** Forgets everything, for another session or another view. */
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

  /** Called when no report will come on this connection: it is lost, or a replica of an earlier release has answered without one. */
  giveUp(member: ReplicaId): void {
    this.#awaited.delete(member);
  }

  /** "open" means that the reports of further members may still clear the write. */
  verdict(sequence: number, { weakQuorum }: Pick<View, "weakQuorum">): "cleared" | "open" | "unknown" {
    const covering = (firsts: ReadonlyMap<ReplicaId, number>): ReplicaId[] =>
      [...firsts].flatMap(([member, first]) => (first <= sequence ? [member] : []));
    const cleared = covering(this.#cleared);
    if (cleared.length >= weakQuorum) return "cleared";
    return new Set([...cleared, ...covering(this.#awaited)]).size >= weakQuorum ? "open" : "unknown";
  }
}
