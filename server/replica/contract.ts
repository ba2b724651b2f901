/**
 * The parts of a running replica, and how it may end (ARCHITECTURE.md, "The core's ports"). The replica reaches everything outside itself
 * only through these parts, so the simulator can run the same driver.
 */

import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Storage } from "../../storage/base/contract.ts";
import type { ConsensusOptions } from "../consensus/state/contract.ts";
import type { Start } from "../consensus/state/restart.ts";
import type { Views } from "../membership/views.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { OtherHistory } from "../recovery/other-histories.ts";
import type { OpenIntakeStage } from "../requests/intake-stage/contract.ts";
import type { RequestHooks } from "../requests/request-hooks.ts";
import type { Executor } from "../service/executor.ts";

export interface ReplicaParts {
  /** The cluster, with the view that this replica is in. */
  readonly cluster: Cluster;
  /** The chain of views that this replica knows. */
  readonly views: Views;
  readonly self: ReplicaId;
  readonly identity: Identity;
  readonly crypto: Crypto;
  readonly storage: Storage;
  readonly executor: Executor;
  readonly hooks: RequestHooks;
  readonly start: Start;
  /**
   * Until this instance is executed, this replica does not answer reads from the state, and signs no roots of the state (settled.ts). 0
   * means that the state is right already.
   */
  readonly settledFrom: number;
  readonly options: ConsensusOptions;
  /** The limit for the bytes of batches that were executed but are not written to disk yet. Default: the limit for a large heap. */
  readonly unwrittenBytesMax?: number | undefined;
  readonly clock: Clock;
  readonly verifier: Verifier;
  /** Opens the stage that parses requests and checks their MACs or signatures. */
  readonly openIntakeStage: OpenIntakeStage;
  readonly logger: DriverLogger;
  readonly observer: DriverObserver;
  /** P, the number of instances between two checkpoints. */
  readonly checkpointPeriod: number;
  /** The time until which this replica is cautious as a leader (consensus/forwarding/caution.ts). */
  readonly cautiousUntilUs: number;
  /** UPGRADEs that a new cluster orders before anything else, so that it begins with a newer level. */
  readonly foundingUpgrades: readonly Request[];
  /** Called when the disk is full. This replica then only answers reads until `leaveFullDisk`. */
  diskFull(error: unknown): void;
  /** Called when the data on the disk is older than a vote of this replica. */
  rolledBack(): void;
  /** Called when the votes that this replica had forgotten do not matter any more, and its disk has a record of that. */
  remembered(): void;
}

/** How a stage of a replica ends. The ending tells the host which stage comes next. */
export type Ending =
  /** A stop was requested. */
  | { readonly type: "stopped" }
  /** A checkpoint has to be fetched: no other replica has a log that reaches back to this replica's state. */
  | { readonly type: "transfer"; readonly reason: string }
  /** No checkpoint was available, or none was needed. This replica has to fetch the missing batches from the logs of others. */
  | { readonly type: "needless" }
  /** The view has ended, and the view link is on disk. The next view continues with the same state. */
  | { readonly type: "view" }
  /** This replica is not a member of the next view, and the members of that view do not need it any more. */
  | { readonly type: "retired" }
  /** A fetched state has replaced the old one. */
  | { readonly type: "installed" }
  /** A disk that was full has room again. */
  | { readonly type: "space" }
  /** The content of a store differs from what the other replicas say. */
  | { readonly type: "repair"; readonly store: "journal" | "state"; readonly reason: string }
  /** A quorum of other replicas has executed other batches than this replica. */
  | { readonly type: "otherHistory"; readonly found: OtherHistory }
  /** This replica cannot work safely any more, for example after a failed write to disk. */
  | { readonly type: "failed"; readonly error: unknown };
