/** What a running replica reports to the metrics, or to the checkers of the simulator. */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Observation } from "../../protocol/ordering/lies.ts";
import type { Equivocation } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";

export interface DriverObserver {
  decided(batch: { instance: number; requests: number; bytes: number; digest: Digest }): void;
  phase(name: "journal" | "verify" | "execute" | "state_write", seconds: number): void;
  fault(source: "message", from: ReplicaId, code: string): void;
  /** Reports that a client sent something that no correct client sends. */
  clientFault(client: Digest, code: string): void;
  /** Reports an equivocation, after both signatures were verified. */
  equivocated(equivocation: Equivocation): void;
  observed(observation: Observation): void;
  suspected(leader: ReplicaId, reason: string): void;
  regencyInstalled(regency: number, leader: ReplicaId): void;
  /** Administrators requested this leader. If `hindrance` is set, this replica does not support the move. */
  moveOrdered(leader: ReplicaId, hindrance: "silent" | "behind" | null): void;
  fetched(kind: "batch" | "history"): void;
  /** A damaged store was set aside and reset. */
  repaired(): void;
  checkpoint(taken: { instance: number; root: Digest; bytes: number; chunks: number; seconds: number }): void;
  /** A member's root differs from ours. */
  rootMismatch(replica: ReplicaId, instance: number): void;
}
