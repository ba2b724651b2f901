/** What a running replica reports. The metrics registry and the checkers of the simulator receive these reports. */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";

export interface DriverObserver {
  decided(batch: { instance: number; requests: number; bytes: number; digest: Digest }): void;
  phase(name: "journal" | "verify" | "execute" | "state_write", seconds: number): void;
  fault(source: "message", from: ReplicaId, code: string): void;
  /** Called when a client sent something that no correct client sends. */
  clientFault(client: Digest, code: string): void;
  suspected(leader: ReplicaId, reason: string): void;
  regencyInstalled(regency: number, leader: ReplicaId): void;
  fetched(kind: "batch" | "history"): void;
  /** Called when a damaged store was set aside and a new one was begun. */
  repaired(): void;
  checkpoint(taken: { instance: number; root: Digest; bytes: number; chunks: number; seconds: number }): void;
  /** Called when a member's root at this instance differs from this replica's root. */
  rootMismatch(replica: ReplicaId, instance: number): void;
}
