/** The types of a host (host.ts): its parts, the events that its stages receive, and how a stage ends. */

import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { Member, ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { OpenStorage, Storage } from "../../storage/base/contract.ts";
import type { ConsensusOptions } from "../consensus/state/contract.ts";
import type { Forgotten } from "../consensus/state/restart.ts";
import type { Gateway, Links } from "../network/base/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { Ending } from "../replica/contract.ts";
import type { Driver } from "../replica/driver.ts";
import type { Garbage } from "../replica/garbage.ts";
import type { Heap } from "../replica/heap.ts";
import type { OpenIntakeStage } from "../requests/intake-stage/contract.ts";
import type { RequestHooks } from "../requests/request-hooks.ts";
import type { ServiceFactory } from "../service/contract.ts";
import type { Executor, ExecutorOptions } from "../service/executor.ts";

/**
 * The replicas to which this replica has links: the members of a view, and `others`. The others are former members that may lag behind, and
 * replicas that are invited to become members.
 */
export interface Peers {
  readonly view: View;
  readonly others: readonly Member[];
}

/** Receives the events of the links to other replicas. */
export interface LinkListener {
  onMessage(from: ReplicaId, payload: Uint8Array): void;
  onConnected(peer: ReplicaId): void;
  onDisconnected(peer: ReplicaId): void;
}

/** The data in memory that a replica keeps when it goes from one view to the next. Everything else that a later stage needs is on disk. */
export interface Kept {
  readonly executor: Executor;
  /** The votes in the old view that this replica may have forgotten. Null if they do not matter in the next view. */
  readonly forgotten: Forgotten | null;
  readonly cautiousUntilUs: number;
}

export type StageEnding =
  | Exclude<Ending, { readonly type: "view" }>
  /** The view has ended. The replica continues in the next view with the data in `kept`. */
  | { readonly type: "view"; readonly kept: Kept };

export interface HostParts {
  readonly cluster: Cluster;
  readonly self: ReplicaId;
  /** Returns the keys that this replica has in a view. @throws QuorateError KEY_FILE_INVALID */
  readonly identityOf: (view: View) => Identity;
  readonly crypto: Crypto;
  readonly openStorage: (options: Parameters<OpenStorage>[0]["founding"]) => Promise<Storage>;
  readonly openLinks: (listener: LinkListener, peers: Peers) => Promise<Links>;
  /** Opens the port for clients. The gateway gives their requests to the replica. */
  readonly openGateway: (replica: Driver, view: View) => Promise<Gateway>;
  readonly service: ServiceFactory;
  /** Functions that can refuse requests and hold back replies. By default, every authentic request is accepted, and every reply is sent. */
  readonly hooks?: RequestHooks;
  readonly options: ConsensusOptions;
  readonly checkpointPeriod: number;
  /** The newest level that this replica can execute. Default: the newest level of this release. Tests may set another one. */
  readonly levelNewest?: number;
  /** Smaller limits of the client table, for the simulator. All replicas must have the same. */
  readonly clientLimits?: ExecutorOptions["limits"];
  /** The UPGRADEs that a new cluster begins with (founding-upgrades.ts). */
  readonly foundingUpgrades?: readonly Request[];
  readonly clock: Clock;
  readonly verifier: Verifier;
  /** Opens the intake stage, which checks clients' requests. By default it runs on the event loop. */
  readonly openIntakeStage?: OpenIntakeStage;
  readonly logger: DriverLogger;
  readonly observer: DriverObserver;
  /** Returns whether a disk that was full has room again. */
  readonly hasSpace: () => Promise<boolean>;
  /**
   * Installs the snapshot with which the cluster begins, if there is one and the state is still empty. "ready": nothing had to be
   * installed. "installed": the snapshot has replaced the state. "gone": the snapshot is not available any more, so the state must come
   * from other members.
   */
  readonly found?: (storage: Storage) => Promise<"ready" | "installed" | "gone">;
  /**
   * Called when the cluster has removed this replica, and no other replica needs data from it any more. The caller then erases the keys and
   * ends the process.
   */
  readonly retired: () => void;
  /** Called when the process must end, because this replica can no longer keep its guarantees. */
  readonly fatal: (error: unknown) => void;
  /** Measures the heap, which holds all keys. Default: the heap counts as large enough. */
  readonly heap?: Pick<Heap, "guard" | "require" | "alarm" | "unwrittenBytesMax" | "cacheBytesMax">;
  /** Collects the garbage that a fetched state leaves in memory. Default: V8 alone decides when to collect garbage. */
  readonly garbage?: Pick<Garbage, "passed" | "collect">;
  /** Called before a replica runs, so that the caller can observe the replica. */
  readonly incarnated?: (replica: Driver, executor: Executor) => void;
}
