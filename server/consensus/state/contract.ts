/**
 * The ports of the pure core: its inputs and its effects (ARCHITECTURE.md, "The core's ports"). `step(input)` is synchronous, and is never
 * called while it runs. It uses no clock, no socket and no disk. The driver passes the inputs in order, and performs the effects in order.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import type { QuorateError } from "../../../protocol/base/errors.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { Certificate, Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { ResultCosts } from "../queue/debts.ts";

export type { SignatureCheck };

/** The number of an asynchronous effect. The input that answers the effect carries the same number. */
export type Ticket = number;

/** An instance as the core writes it to the journal. Storage's records have the same shape, but the core may not import them. */
export interface JournaledInstance {
  readonly view: number;
  readonly instance: number;
  readonly regency: number;
  readonly digest: Digest;
  readonly batchDigest: Digest;
  readonly batch: Uint8Array;
  /** The write certificate of an accept record. Null if the record says only that the batch is decided. */
  readonly certificate: Certificate | null;
}

export type CoreRecord =
  | ({ readonly type: "instance" } & JournaledInstance)
  /** Written to the journal before this replica sends anything in this regency. */
  | { readonly type: "regency"; readonly view: number; readonly regency: number }
  /**
   * Written to the journal before this replica asks for this regency. A replica that has lost its journal asks the others for this number,
   * to find out which regencies it may have installed (vote-recovery.ts).
   */
  | { readonly type: "wanted"; readonly view: number; readonly regency: number }
  /**
   * The replica has started. This record erases the clean-stop record, which lists the last messages that the replica sent before a clean
   * stop.
   */
  | { readonly type: "started" }
  /**
   * The journal is lost or too old. `until` is the last instance in which this replica may have voted; null if that is not known yet.
   * `regency` is the lowest regency in which this replica may vote now.
   */
  | { readonly type: "forgotten"; readonly until: number | null; readonly regency: number }
  | { readonly type: "remembered" };

export type Input =
  | { readonly type: "message"; readonly from: ReplicaId; readonly message: Message }
  /** A request that came directly from its client. Its MAC or signature has been checked (server/requests/intake.ts). */
  | { readonly type: "request"; readonly request: Request; readonly envelope: Uint8Array; readonly replier: number }
  /** `nowUs` is monotonic, `wallMs` is the wall clock (milliseconds since 1970). */
  | { readonly type: "tick"; readonly nowUs: number; readonly wallMs: number }
  /** Like `tick`, but before other inputs: the core only learns the time, unless its timers are due. */
  | { readonly type: "time"; readonly nowUs: number; readonly wallMs: number }
  | { readonly type: "journaled"; readonly ticket: Ticket }
  | { readonly type: "verified"; readonly ticket: Ticket; readonly valid: readonly boolean[] }
  /**
   * This instance was executed. The execution took `tookUs`. `timestampMs` is the timestamp of its batch. `costs` contains, for each
   * client, the cost of the large results of this batch (debts.ts).
   */
  | {
      readonly type: "executed";
      readonly instance: number;
      readonly tookUs: number;
      readonly timestampMs: number;
      readonly costs: ResultCosts;
    }
  /**
   * A member that is behind has decided this instance with the digest `theirs`. In this replica's journal, the same instance has the digest
   * `ours`.
   */
  | {
      readonly type: "compared";
      readonly member: ReplicaId;
      readonly instance: number;
      readonly theirs: Digest;
      readonly ours: Digest;
    }
  /** A new link to `peer` is open. Messages that were sent to `peer` earlier may be lost. */
  | { readonly type: "connected"; readonly peer: ReplicaId }
  /** The view link from this view to the next one. Its signatures are verified. */
  | { readonly type: "viewLink"; readonly link: Link }
  /** This replica will soon stop cleanly. If it is the leader, it hands over to another leader. */
  | { readonly type: "draining" }
  /** The replica stops cleanly: it writes to the journal what it sent, and then sends nothing more. */
  | { readonly type: "stop" };

export type InputOf<T extends Input["type"]> = Extract<Input, { readonly type: T }>;

/** A decided batch. Decided batches are executed in the order of their instances. */
export interface Decision {
  readonly instance: number;
  readonly digest: Digest;
  readonly batch: Batch;
  /** The envelopes of the requests, as the leader proposed them. Empty if this replica did not get the batch in a proposal. */
  readonly envelopes: readonly Uint8Array[];
}

export type Effect =
  /** Send this message together with all other messages of the same step. */
  | { readonly type: "send"; readonly to: ReplicaId; readonly message: Message }
  /** Send this message to all other members. */
  | { readonly type: "broadcast"; readonly message: Message }
  /** Write these records to the journal in one synced write. The input `journaled` answers this effect. */
  | { readonly type: "journal"; readonly ticket: Ticket; readonly records: readonly CoreRecord[] }
  /** Check these signatures. The input `verified` answers this effect, with the results in the order of the checks. */
  | { readonly type: "verify"; readonly ticket: Ticket; readonly checks: readonly SignatureCheck[] }
  /**
   * Execute this batch after all earlier batches, but only after an effect `durable` for this instance or a later one. The input `executed`
   * answers this effect.
   */
  | { readonly type: "decide"; readonly decision: Decision }
  /** All instances up to this one are in this replica's journal as decided. They may be executed, and their replies may be sent. */
  | { readonly type: "durable"; readonly instance: number }
  /**
   * Send a HISTORY message to a replica that is behind. The message contains the log from the instance `from` up to `upTo`. It contains no
   * batches if this replica does not have them.
   */
  | { readonly type: "serveHistory"; readonly to: ReplicaId; readonly from: number; readonly upTo: number }
  /** Send one decided batch from the log, in a BATCH message. */
  | { readonly type: "serveBatch"; readonly to: ReplicaId; readonly instance: number; readonly digest: Digest }
  /**
   * Send an OFFER message. It tells another replica which data this replica has, and which votes of the other replica it remembers. `facts`
   * is the part of the message that the core knows.
   */
  | { readonly type: "offer"; readonly to: ReplicaId; readonly rootsFrom: number; readonly facts: OfferFacts }
  /** Answer this request with data from a checkpoint. */
  | { readonly type: "serveImage"; readonly to: ReplicaId; readonly message: ImageRequest }
  /** A member has announced the root of its state. The signature is not verified yet. */
  | { readonly type: "root"; readonly from: ReplicaId; readonly message: MessageOf<"ROOT"> }
  /**
   * Fetch a checkpoint instead of the log. There are two possible reasons: no replica has the old part of the log that this replica needs,
   * or this replica's state is empty and the log is too long.
   */
  | { readonly type: "transfer"; readonly reason: string }
  /**
   * Find out whether a member that is behind has decided the same history as this replica: compare the member's last decision with this
   * replica's journal, if the journal has that instance. The input `compared` answers this effect.
   */
  | {
      readonly type: "compareHistory";
      readonly member: ReplicaId;
      readonly instance: number;
      readonly digest: Digest;
    }
  /** A quorum of other replicas has decided a history up to this instance that differs from this replica's history. */
  | { readonly type: "otherHistory"; readonly instance: number; readonly replicas: readonly ReplicaId[] }
  /** This replica has forgotten some of its own votes: its journal is older than the newest of them. */
  | { readonly type: "forgotten"; readonly reason: string }
  /** The votes that this replica has forgotten cannot do harm any more. */
  | { readonly type: "remembered" }
  /**
   * The cluster has decided an UPGRADE to a level that this release does not know. This replica stops before the instance of that UPGRADE.
   */
  | { readonly type: "levelUnknown"; readonly error: QuorateError }
  /** The view ends with this view link. Nothing more is decided in this view. */
  | { readonly type: "viewLink"; readonly link: Link }
  /** The leader broke a rule, delays something, or is too slow. `reason` says which of these happened. */
  | { readonly type: "suspect"; readonly leader: ReplicaId; readonly reason: string }
  /** This replica has installed this regency. */
  | { readonly type: "regency"; readonly regency: number; readonly leader: ReplicaId }
  /** W members could not check whether this client sent its requests. From here on, only requests with the client's signature count. */
  | { readonly type: "mustSign"; readonly client: Digest }
  /** A member sent something that no correct replica sends. */
  | { readonly type: "misbehaved"; readonly replica: ReplicaId; readonly code: string }
  /** Give the core the input `tick` at this time or earlier. */
  | { readonly type: "wake"; readonly atUs: number }
  /**
   * The core sends nothing more. `messages` are the messages that this replica has sent and must send again after its next start. The
   * driver writes them to the clean-stop record. If `messages` is null, the driver must not write a clean-stop record, and after the next
   * start this replica abstains as after a crash.
   */
  | { readonly type: "stopping"; readonly messages: readonly Message[] | null };

export type ImageRequest = MessageOf<"FETCH_MANIFEST"> | MessageOf<"FETCH_CHUNK">;
export type OfferFacts = Pick<MessageOf<"OFFER">, "view" | "regency" | "wanted" | "decided" | "newest" | "yourWrite">;

/** What a replica can find out about a request from its envelope alone. The envelope contains the MACs or the signature of the client. */
export type Authentication = "authentic" | "unproven" | SignatureCheck;

/** The core calls this to ask whether a request in a PROPOSE or FORWARD really comes from its client. It is a pure function. */
export type Authenticate = (request: Request, envelope: Uint8Array) => Authentication;

/** Returns true if this request was executed or cancelled, so that the replicas do not have to order it any more. */
export type Settled = (request: Request) => boolean;

/** Settings for the ordering of requests. Whatever their values are, correct replicas never decide different batches. */
export interface ConsensusOptions {
  readonly batchRequestsMax: number;
  readonly batchBytesMax: number;
  /**
   * Under load the leader waits for more requests before it proposes a batch. This is the longest wait. After a short instance the leader
   * waits for less time.
   */
  readonly batchWaitUs: number;
  /** If the timestamp of a proposal differs from this replica's clock by more than this, the replica does not vote for the proposal yet. */
  readonly clockDriftMs: number;
  /**
   * T: if a request is pending for longer than this, the replica forwards it to all members. After twice this time it asks for another
   * leader.
   */
  readonly requestTimeoutMs: number;
  readonly statusIntervalMs: number;
  /** If more decided batches than this wait for execution, this replica votes on no new proposal until it has executed some of them. */
  readonly executionLagMax: number;
  /** If a replica with an empty state is behind by more instances than this, it fetches a checkpoint instead of the log. */
  readonly emptyLagMax: number;
  /** If no replica can send the missing log, this replica waits for this time, and then asks for a checkpoint. The default is 0. */
  readonly outOfReachMs?: number;
}
