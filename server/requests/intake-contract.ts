/** What the intake (intake.ts) and the answering parts (answering.ts) need from their replica, and what they count. */

import type { Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { RequestQueue } from "../consensus/queue/request-queue.ts";
import type { InputOf } from "../consensus/state/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { Executor } from "../service/executor.ts";
import type { Authenticity } from "./authenticity.ts";
import type { BacklogQueue } from "./flood-backlog.ts";
import type { OpenIntakeStage } from "./intake-stage/contract.ts";
import type { RequestHooks } from "./request-hooks.ts";
import type { Space } from "./space.ts";
import type { WatchedReplica } from "./watches/watches.ts";

export interface IntakeParts {
  readonly crypto: Crypto;
  readonly cluster: Cluster;
  readonly self: ReplicaId;
  readonly executor: Pick<Executor, "applied" | "query" | "queryCost" | "history" | "rightsOf" | "level" | "nameOf"> & {
    readonly screening: Pick<Executor["screening"], "lookup" | "takes" | "refusal" | "isRepetition">;
  };
  /** The state is unverified, and not used for answers, until this instance is executed. */
  readonly settledFrom: number;
  readonly hooks: Pick<RequestHooks, "maySend" | "refusal" | "judgesReplies">;
  readonly clock: Pick<Clock, "nowUs" | "wallMs">;
  readonly verifier: Verifier;
  readonly openIntakeStage: OpenIntakeStage;
  readonly logger: Pick<DriverLogger, "debug">;
  readonly observer: Pick<DriverObserver, "clientFault">;
  /** Receives the size of each read's result (platform/gc-trigger.ts). */
  readonly garbage?: { read(bytes: number): void } | undefined;
  readonly heap?:
    | { readonly inFlightBytesMax: number; readonly pendingRequestsMax: number; passed(bytes: number): void }
    | undefined;
}

/** The answer to a `sign` request, and the cost of the work behind it. A null result means NOT_READY. */
export interface Signed {
  readonly result: Uint8Array | null;
  readonly revision: number;
  readonly cost: number;
}

export interface ServingReplica extends WatchedReplica {
  /** `answer` returns null for requests other than `sign` (server/proofs/notary.ts). */
  readonly notary: { answer(request: Request, replier: number): Signed | null };
  readonly authenticity: Authenticity;
  readonly space: Pick<Space, "diskFull" | "refusesGrowth">;
  readonly core: {
    /** W other members are far ahead. */
    readonly behind: boolean;
    readonly leads: boolean;
    /** Whether another account's request is being ordered, or awaits execution. */
    servesOthersThan(account: Digest): boolean;
    readonly queue: Pick<
      RequestQueue,
      "room" | "askedAgain" | "receivedDirectly" | "find" | "capacity" | "eligibleOf"
    > &
      BacklogQueue;
  };
  readonly readiness: {
    /** Shutting down: new requests get BUSY. */
    readonly draining: boolean;
    readonly answersReads: boolean;
    /** The state is good enough for local reads, which may be out of date. */
    readonly answersLocalReads: boolean;
    admits(client: Digest): boolean;
  };
  input(input: InputOf<"request">): void;
  /** Requests a pass of the event loop, in which each `runPass` runs. */
  schedule(): void;
  /** Runs a callback of asynchronous work, unless the replica has halted. */
  guard(work: () => void): void;
  failed(error: unknown): void;
}

export interface IntakeCounts {
  admitted: number;
  unordered: number;
  repeated: number;
  busy: number;
  /** Dropped without an answer. */
  shed: number;
  refused: number;
}
