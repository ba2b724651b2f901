/**
 * Events that the parts of the core send each other (`CoreContext.tell`). Each part implements the handlers it needs.
 * server/replica/core.ts lists the parts in the order in which they are notified.
 */

import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { Progress } from "../../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Reason } from "../deadlines/reasons.ts";
import type { BatchProposal } from "../agreement/running-instance.ts";

/** A decided instance, as a measurement of the leader that proposed it. */
export interface LedInstance {
  readonly leader: ReplicaId;
  /** When the leader could have proposed the batch; null if none of its requests were pending here. */
  readonly startedUs: number | null;
  readonly requests: number;
  readonly bytes: number;
  /** The time that the slowest allowed link and the local disk would explain (allowance.ts). */
  readonly transferUs?: number;
  readonly diskUs?: number;
  /** The round trip to a typical member. Called only while no other leader has been measured. */
  readonly roundTripUs?: () => number;
}

export interface Listener {
  /** Called every 50 ms while any work is pending. */
  onTimers?(): void;
  onProgress?(from: ReplicaId, progress: Progress): void;
  /** A proposal was examined, or the signatures of its requests were verified. */
  onExamined?(proposal: BatchProposal): void;
  /** Called after a decision. `led` is null if the batch came with a SYNC or from a peer's log. */
  onDecided?(led: LedInstance | null, batch: Batch): void;
  onBatches?(): void;
  /** The leader broke a rule in a way that every correct replica notices, or its process has ended. */
  onLeaderFailed?(reason: Reason): void;
  /** A leader's turn has ended, and the next leader has taken over. */
  onHandedOver?(): void;
  /** A new regency was installed. `failed` is the previous leader, or the synchronizer that never sent its SYNC. */
  onRegency?(failed: ReplicaId): void;
  /** Vote recovery has lifted a restriction on sending. */
  onAllowed?(): void;
  /** Called when a replica that lost its journal can recover only in this regency or a higher one, and so must request it. */
  onFloor?(regency: number): void;
  /** Recovery from a lost journal is complete. The journal now says that `wanted` was requested, which covers every lost STOP. */
  onRecovered?(wanted: number): void;
  /** The last instance of the view is decided, and its view link complete. */
  onViewLink?(): void;
}
