/** The events of agreement. Its own parts listen to them, and so does the rest of the core. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { BatchProposal, Candidate, RunningInstance } from "./running-instance.ts";

export interface AgreementListener {
  /** Called every 50 ms while any work is pending. */
  onTimers?(): void;
  /** A proposal was examined, or the signatures of its requests were verified. */
  onExamined?(proposal: BatchProposal): void;
  /** The leader's proposal has arrived. It precedes the first `onExamined`. */
  onProposal?(proposal: BatchProposal): void;
  /** This replica is about to send a PROPOSE for the running instance. */
  onProposing?(bytes: number): void;
  /** The running instance is decided, and the next one has not begun. */
  onDecision?(decided: RunningInstance, candidate: Candidate): void;
  onNextInstance?(decided: RunningInstance, batch: Batch): void;
  /** A member needs a decision, even of an empty batch. */
  onDecisionWanted?(): void;
  /** Asks for the batch of the running or the last decided instance (`Chain.supply`, `Chain.supplyLast`). */
  onBatchMissing?(instance: number, digest: Digest, sources: readonly ReplicaId[]): void;
  /** Decided batches have arrived from a peer's log. */
  onBatches?(): void;
  onLeaderFailed?(reason: "PROPOSE_INVALID"): void;
  /** W members could not authenticate this client's requests. */
  onClientNamed?(client: Digest): void;
  /** Requests that only some replicas can authenticate have caused a leader change. */
  onUnprovenChange?(): void;
  /** A new regency was installed. `failed` is the previous leader, or the synchronizer that never sent its SYNC. */
  onRegency?(failed: ReplicaId): void;
  /** Vote recovery has lifted a restriction on sending. */
  onAllowed?(): void;
  /**
   * Called when a replica that lost its journal can recover only in this regency or a higher one, and so must request
   * it.
   */
  onFloor?(regency: number): void;
  /**
   * Recovery from a lost journal is complete. The journal now says that `wanted` was requested, which covers every lost
   * STOP.
   */
  onRecovered?(wanted: number): void;
  /** The last instance of the view is decided, and its view link complete. */
  onViewLink?(): void;
}
