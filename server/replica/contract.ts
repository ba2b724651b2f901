/**
 * The dependencies of a running replica, and the ways it can end. All its I/O goes through them, so the simulator can
 * run the same driver.
 */

import type { GcTrigger } from "../../platform/gc-trigger.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Storage } from "../../storage/base/contract.ts";
import type { Start } from "../consensus/agreement/restart.ts";
import type { ConsensusOptions } from "../consensus/state/contract.ts";
import type { Views } from "../membership/views.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { Trees } from "../proofs/trees.ts";
import type { OtherHistory } from "../recovery/other-histories.ts";
import type { OpenIntakeStage } from "../requests/intake-stage/contract.ts";
import type { RequestHooks } from "../requests/request-hooks.ts";
import type { Executor } from "../service/executor.ts";
import type { Heap } from "./heap.ts";

export interface ReplicaParts {
  readonly garbage?: Pick<GcTrigger, "read"> | undefined;
  readonly heap?:
    | Pick<
        Heap,
        | "executed"
        | "passed"
        | "changedInBulk"
        | "inFlightBytesMax"
        | "unwrittenBytesMax"
        | "batchCostMax"
        | "pendingRequestsMax"
        | "roomFor"
        | "lentTo"
        | "cacheBytesMax"
      >
    | undefined;
  /** The cluster, with the replica's current view. */
  readonly cluster: Cluster;
  readonly views: Views;
  readonly self: ReplicaId;
  readonly identity: Identity;
  readonly crypto: Crypto;
  readonly storage: Storage;
  readonly executor: Executor;
  /** The hash trees, which track this executor's changes. */
  readonly trees: Trees;
  readonly hooks: RequestHooks;
  readonly start: Start;
  /** A fetched state is unverified until this instance is executed (settled.ts). 0 if there is no such state. */
  readonly settledFrom: number;
  readonly options: ConsensusOptions;
  readonly clock: Clock;
  readonly verifier: Verifier;
  readonly openIntakeStage: OpenIntakeStage;
  readonly logger: DriverLogger;
  readonly observer: DriverObserver;
  /** The checkpoint period P, in instances. */
  readonly checkpointPeriod: number;
  /** When cautious mode ends (consensus/forwarding/caution.ts). */
  readonly cautiousUntilUs: number;
  readonly foundingUpgrades: readonly Request[];
  /** Reports a full disk. The replica only answers reads until `leaveFullDisk`. */
  diskFull(error: unknown): void;
  /** True if a diverged history was set aside and no operator has cleared that alarm yet. */
  keepsOtherHistory(): boolean;
  /** Reports that the disk was rolled back: it lacks a vote that this replica sent. */
  rolledBack(): void;
  /** Reports that recovery from a lost journal is complete, and that this is recorded on disk. */
  remembered(): void;
  /** Resolves when the disk has synced something. Never rejects. */
  readonly probeDisk: () => Promise<void>;
}

/** Why a stage (a running replica or a transfer) ended, so that the host can start the next one. */
export type Ending =
  | { readonly type: "stopped" }
  /** A checkpoint is needed: no other replica's log reaches back to this state. */
  | { readonly type: "transfer"; readonly reason: string }
  /** No checkpoint was available or needed: the log is fetched instead. */
  | { readonly type: "needless" }
  /** The view link is on disk. The next view continues with the same state. */
  | { readonly type: "view" }
  /** The replica was removed from the view, and the remaining members no longer need it. */
  | { readonly type: "retired" }
  /** The batch that makes a fetched state correct is decided, and in the journal (settled.ts). */
  | { readonly type: "settle"; readonly decided: number }
  /** A disk that was full has space again. */
  | { readonly type: "space" }
  /** A store contradicts the other replicas. */
  | { readonly type: "repair"; readonly store: "journal" | "state"; readonly reason: string }
  /** A quorum of other replicas has executed different batches. */
  | { readonly type: "otherHistory"; readonly found: OtherHistory }
  /** Continuing would be unsafe, for example after a failed write. */
  | { readonly type: "failed"; readonly error: unknown };
