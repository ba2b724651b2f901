/**
 * The inputs and effects of the pure core. `step(input)` is synchronous and not re-entrant, and uses no clock, socket
 * or disk. The driver passes inputs, and performs effects, in order.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { MessageFor } from "../../../protocol/ordering/message-routes.ts";
import type { Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Progress } from "../../../protocol/ordering/progress.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementEffect, Ticket } from "../agreement/effects.ts";
import type { Authentication } from "../agreement/policy.ts";
import type { Reason } from "../deadlines/reasons.ts";

export type { CoreRecord, Decision, JournaledInstance, OfferFacts } from "../agreement/effects.ts";
export type { Authentication, SignatureCheck, Ticket };

/** The cost of one batch's work and results, by client (debts.ts). */
export type ResultCosts = ReadonlyMap<Digest, number>;

export type Input =
  | { readonly type: "message"; readonly from: ReplicaId; readonly message: MessageFor<"core"> }
  | { readonly type: "progress"; readonly from: ReplicaId; readonly progress: Progress }
  /** An authenticated request that came directly from its client (server/requests/intake.ts). */
  | { readonly type: "request"; readonly request: Request; readonly envelope: Uint8Array; readonly replier: number }
  /** `nowUs` is monotonic. */
  | { readonly type: "tick"; readonly nowUs: number; readonly wallMs: number }
  /** Precedes other inputs. Only sets the time, unless timers are due. */
  | { readonly type: "time"; readonly nowUs: number; readonly wallMs: number }
  | { readonly type: "journaled"; readonly ticket: Ticket }
  | { readonly type: "verified"; readonly ticket: Ticket; readonly valid: readonly boolean[] }
  | {
      readonly type: "executed";
      readonly instance: number;
      readonly tookUs: number;
      readonly timestampMs: number;
      readonly costs: ResultCosts;
      /** Per-client pauses that apply even without competing clients. Each of these clients is also in `costs`. */
      readonly pausesMs?: ReadonlyMap<Digest, number> | undefined;
      /** The digests of the requests that the batch had no work left for. They must be ordered again. */
      readonly deferred?: ReadonlySet<Digest> | null | undefined;
      /** Set if the batch reached a bound on work: the accounts that reached theirs, each with the cost that fits. */
      readonly full?: ReadonlyMap<Digest, number> | null | undefined;
    }
  /** Administrators chose this leader in the instance that was just executed. */
  | { readonly type: "move"; readonly instance: number; readonly leader: ReplicaId }
  /** A member that is behind decided `theirs` where this replica's journal has `ours`. */
  | {
      readonly type: "compared";
      readonly member: ReplicaId;
      readonly instance: number;
      readonly theirs: Digest;
      readonly ours: Digest;
    }
  /** A new connection: earlier messages to `peer` may have been lost. */
  | { readonly type: "connected"; readonly peer: ReplicaId }
  | { readonly type: "disconnected"; readonly peer: ReplicaId }
  /** The answer to a `probe`, if the member's client port refused the connection. */
  | { readonly type: "refused"; readonly peer: ReplicaId }
  | { readonly type: "diskProbed" }
  /** The verified link to the next view. */
  | { readonly type: "viewLink"; readonly link: Link }
  /** A clean stop is imminent, so a leader should hand over. */
  | { readonly type: "draining" }
  /** A clean stop: the core answers with `stopping`. */
  | { readonly type: "stop" };

export type InputOf<T extends Input["type"]> = Extract<Input, { readonly type: T }>;

export type Effect =
  | AgreementEffect
  | { readonly type: "throttle"; readonly peer: ReplicaId; readonly bytes: number | null }
  | { readonly type: "serveImage"; readonly to: ReplicaId; readonly message: ImageRequest }
  /** A ROOT message, whose signature is not verified yet. */
  | { readonly type: "root"; readonly from: ReplicaId; readonly message: MessageOf<"ROOT"> }
  /** Fetch a checkpoint: no peer has the missing log, or the state is empty and the log too long. */
  | { readonly type: "transfer"; readonly reason: string }
  /** Compare a member's last decision with the journal, if that has the instance. Answered by `compared`. */
  | {
      readonly type: "compareHistory";
      readonly member: ReplicaId;
      readonly instance: number;
      readonly digest: Digest;
    }
  /** A quorum of other replicas has decided a different history. */
  | { readonly type: "otherHistory"; readonly instance: number; readonly replicas: readonly ReplicaId[] }
  /** Check whether this member, which has no link, has crashed. Answered by `refused` if it has. */
  | { readonly type: "probe"; readonly peer: ReplicaId }
  /** Sync something, without delaying the journal. Answered by `diskProbed`. */
  | { readonly type: "probeDisk" }
  | { readonly type: "suspect"; readonly leader: ReplicaId; readonly reason: Reason }
  | { readonly type: "regency"; readonly regency: number; readonly leader: ReplicaId }
  /** Administrators just chose this leader. If `hindrance` is set, this replica does not request the leader change. */
  | { readonly type: "move"; readonly leader: ReplicaId; readonly hindrance: "silent" | "behind" | null }
  /** W members could not authenticate this client, so only its signed requests count from now on. */
  | { readonly type: "mustSign"; readonly client: Digest }
  /** Send a `tick` no later than this. */
  | { readonly type: "wake"; readonly atUs: number }
  /**
   * `messages` go into the clean-stop record, and are sent again after the next start. If they are null, no such record
   * may be written, and the replica will abstain as after a crash.
   */
  | { readonly type: "stopping"; readonly messages: readonly Message[] | null };

export type ImageRequest = MessageOf<"FETCH_MANIFEST"> | MessageOf<"FETCH_CHUNK">;

/** Must be a pure function. */
export type Authenticate = (request: Request, envelope: Uint8Array) => Authentication;

/** A request is settled once it is executed or cancelled. */
export type Settled = (request: Request) => boolean;

/** Asks `Settled` again for the pending requests, in *scans* that may be cut short to save time. */
export interface Rechecks {
  /** False also for a request that this scan leaves out. */
  settled(request: Request): boolean;
  /** False if the scan has left out a request. */
  endScan(): boolean;
}

/** The core's read-only access to the links (server/network/base/contract.ts). Agreement does not depend on it. */
export interface LinkFacts {
  knows(peer: ReplicaId, type: Message["type"]): boolean;
  queuedBytes(peer: ReplicaId): number;
  traffic(peer: ReplicaId): { readonly windowBytes: number | null };
  roundTripMs(peer: ReplicaId): number | null;
}

/** No value of these settings can break agreement. */
export interface ConsensusOptions {
  readonly batchRequestsMax: number;
  readonly batchBytesMax: number;
  /** The longest wait for more requests (batching.ts). */
  readonly batchWaitUs: number;
  /**
   * If all instances take at least this long, the leader minimizes message delays instead of CPU time (distance.ts).
   */
  readonly farUs: number;
  /** A proposal whose timestamp is further than this from the local clock is held. */
  readonly clockDriftMs: number;
  /** T: a pending request is forwarded after T, and its leader suspected after 2 T. */
  readonly requestTimeoutMs: number;
  /** Timeouts allow for sites with this bandwidth. */
  readonly bandwidthMbitMin: number;
  readonly statusIntervalMs: number;
  /** Backpressure: voting pauses while more decided batches than this await execution. */
  readonly executionLagMax: number;
  /** A replica with an empty state that is missing more instances than this fetches a checkpoint. */
  readonly emptyLagMax: number;
  /** If no peer offers the missing log, how long to wait before fetching a checkpoint instead. Default: 0. */
  readonly outOfReachMs?: number;
}
