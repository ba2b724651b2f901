/**
 * Events that the parts of the core send each other (`CoreContext.tell`). Each part implements the handlers it needs.
 * server/replica/core.ts lists the parts in the order in which they are notified.
 */

import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { Progress } from "../../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementListener } from "../agreement/listener.ts";
import type { Reason } from "../deadlines/reasons.ts";

/** A decided instance, as a measurement of the leader that proposed it. */
export interface LedInstance {
  readonly leader: ReplicaId;
  /** When the leader could have proposed the batch; null if none of its requests were pending here. */
  readonly startedUs: number | null;
  readonly requests: number;
  readonly bytes: number;
  /** The time that the slowest allowed link and the local disk would explain (leader-allowance.ts). */
  readonly transferUs?: number;
  readonly diskUs?: number;
  /** The round trip to a typical member. Called only while no other leader has been measured. */
  readonly roundTripUs?: () => number;
}

export interface Listener extends AgreementListener {
  onProgress?(from: ReplicaId, progress: Progress): void;
  /** Called after a decision. `led` is null if the batch came with a SYNC or from a peer's log. */
  onDecided?(led: LedInstance | null, batch: Batch): void;
  /** The leader broke a rule in a way that every correct replica notices, or its process has ended. */
  onLeaderFailed?(reason: Reason): void;
  /** A leader's turn has ended, and the next leader has taken over. */
  onHandedOver?(): void;
}
