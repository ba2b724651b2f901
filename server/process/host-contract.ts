/** The parts of a host (host.ts), the events that its stages receive, and how a stage ends. */

import type { DiskShortage } from "../../platform/disk-space.ts";
import type { GcTrigger } from "../../platform/gc-trigger.ts";
import type { Rejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { Member, ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { OpenStorage, Storage } from "../../storage/base/contract.ts";
import type { Start } from "../consensus/agreement/restart.ts";
import type { ConsensusOptions } from "../consensus/state/contract.ts";
import type { Gateway, LinkEvents, TimedLinks } from "../network/base/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { Trees } from "../proofs/trees.ts";
import type { Ending } from "../replica/contract.ts";
import type { Driver } from "../replica/driver.ts";
import type { Heap } from "../replica/heap.ts";
import type { OpenIntakeStage } from "../requests/intake-stage/contract.ts";
import type { RequestHooks } from "../requests/request-hooks.ts";
import type { ServiceFactory } from "../service/contract.ts";
import type { Executor } from "../service/executor.ts";
import type { ExecutorOptions } from "../service/executor-options.ts";
import type { LogTail } from "../transfer/log-tail.ts";

/** The replicas to link to. `others` are former members that may lag, and invited replicas. */
export interface Peers {
  readonly view: View;
  readonly others: readonly Member[];
}

export interface LinkListener extends Pick<LinkEvents, "onProgress" | "onConnected" | "onDisconnected"> {
  onMessage(from: ReplicaId, message: Message | Rejection, bytes: number): void;
}

/** What a replica keeps in memory from one view to the next. Everything else is on disk. */
export interface Kept {
  readonly executor: Executor;
  readonly trees: Trees;
  readonly cautiousUntilUs: number;
}

export type StageEnding =
  | Exclude<Ending, { readonly type: "view" }>
  | { readonly type: "view"; readonly kept: Kept }
  /** A fetched or initial state has replaced the old one. */
  | { readonly type: "installed"; readonly tail?: LogTail };

export interface HostParts {
  readonly cluster: Cluster;
  readonly self: ReplicaId;
  /** The replica's keys in a view. @throws QuorateError KEY_FILE_INVALID */
  readonly identityOf: (view: View) => Identity;
  readonly crypto: Crypto;
  readonly openStorage: (options: Parameters<OpenStorage>[0]["founding"]) => Promise<Storage>;
  readonly openLinks: (listener: LinkListener, peers: Peers) => Promise<TimedLinks>;
  readonly openGateway: (replica: Driver, view: View) => Promise<Gateway>;
  readonly service: ServiceFactory;
  readonly hooks: RequestHooks;
  readonly options: ConsensusOptions;
  readonly checkpointPeriod: number;
  /** The prefixes (latin1) for which the replica keeps Merkle trees. Default: none. */
  readonly mirrored?: readonly string[] | undefined;
  /** The newest level to execute. Default: that of this release; tests may set another. */
  readonly levelNewest?: number;
  /**
   * Smaller limits for the client table, the record and the work of a batch, used by the simulator. They must be the
   * same on all replicas.
   */
  readonly clientLimits?: ExecutorOptions["limits"];
  /** Lets the simulator treat its small states like large ones (recovery/donor-search.ts). */
  readonly rendezvousBytesMin?: number | undefined;
  /** The UPGRADEs that a new cluster starts with (founding-upgrades.ts). */
  readonly foundingUpgrades: readonly Request[];
  readonly clock: Clock;
  readonly verifier: Verifier;
  /** By default the intake stage runs on the event loop. */
  readonly openIntakeStage?: OpenIntakeStage;
  readonly logger: DriverLogger;
  readonly observer: DriverObserver;
  /** What the disk lacks for a replica to resume after it was full. */
  readonly diskShortage: () => Promise<DiskShortage | null>;
  /** Default: unlimited. */
  readonly diskFreeBytes?: () => Promise<number>;
  readonly probeDisk: () => Promise<void>;
  /** Installs the state with which the cluster begins, if necessary. See `foundOrigin` for the results. */
  readonly found?: (storage: Storage) => Promise<"ready" | "installed" | "gone">;
  /** Called when this replica was removed and its data is no longer needed. The caller erases the keys and exits. */
  readonly retired: () => void;
  /** Called when the process must exit, because the replica cannot keep its guarantees. */
  readonly fatal: (error: unknown) => void;
  /** If unset, the heap is assumed to be large enough. */
  readonly heap?: Omit<Heap, "bytesMax" | "measure" | "close">;
  /** If unset, garbage collection is left to V8. */
  readonly garbage?: Pick<GcTrigger, "passed" | "read" | "collect">;
  readonly incarnated?: (replica: Driver, executor: Executor, start: Start) => void;
}
