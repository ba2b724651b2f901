/** What agreement asks of the driver, which performs the effects in order. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { QuorateError } from "../../../protocol/base/errors.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { Certificate, Equivocation, Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

/** Links an asynchronous effect to the input that completes it. */
export type Ticket = number;

/** Duplicates the storage layer's record type, which the core may not import. */
export interface JournaledInstance {
  readonly view: number;
  readonly instance: number;
  readonly regency: number;
  readonly digest: Digest;
  readonly batchDigest: Digest;
  readonly batch: Uint8Array;
  /** Null if the record states only that the batch is decided. */
  readonly certificate: Certificate | null;
}

export type CoreRecord =
  | ({ readonly type: "instance" } & JournaledInstance)
  /** Written before anything is sent in this regency. */
  | { readonly type: "regency"; readonly view: number; readonly regency: number }
  /**
   * Written before the STOP is sent. A replica that lost its journal asks its peers for this regency
   * (vote-recovery.ts).
   */
  | { readonly type: "wanted"; readonly view: number; readonly regency: number }
  /** Erases the clean-stop record. */
  | { readonly type: "started" }
  /** The journal is lost or stale (restart.ts). */
  | { readonly type: "forgotten"; readonly until: number | null; readonly regency: number }
  | { readonly type: "remembered" };

export interface Decision {
  readonly instance: number;
  readonly digest: Digest;
  readonly batch: Batch;
  /** The envelopes that the leader proposed. Empty if the batch came without a proposal. */
  readonly envelopes: readonly Uint8Array[];
}

export type OfferFacts = Pick<MessageOf<"OFFER">, "view" | "regency" | "wanted" | "decided" | "newest" | "yourWrite">;

export type AgreementEffect =
  | { readonly type: "send"; readonly to: ReplicaId; readonly message: Message }
  | { readonly type: "broadcast"; readonly message: Message }
  /** One synced write, answered by `journaled`. */
  | { readonly type: "journal"; readonly ticket: Ticket; readonly records: readonly CoreRecord[] }
  /** Answered by `verified`, in the order of the checks. */
  | { readonly type: "verify"; readonly ticket: Ticket; readonly checks: readonly SignatureCheck[] }
  /** Execute in order, but only after `durable` has reached this instance. Answered by `executed`. */
  | { readonly type: "decide"; readonly decision: Decision }
  /** The journal has all decisions up to this instance, so they may be executed and answered. */
  | { readonly type: "durable"; readonly instance: number }
  /** Send a HISTORY, which is empty if the log lacks the batches. */
  | { readonly type: "serveHistory"; readonly to: ReplicaId; readonly from: number; readonly upTo: number }
  | { readonly type: "serveBatch"; readonly to: ReplicaId; readonly instance: number; readonly digest: Digest }
  /** Send an OFFER. `facts` is the part that the core knows. */
  | { readonly type: "offer"; readonly to: ReplicaId; readonly rootsFrom: number; readonly facts: OfferFacts }
  | { readonly type: "forgotten"; readonly reason: string }
  /** Vote recovery is complete. */
  | { readonly type: "remembered" }
  /** An UPGRADE to a level that this release does not support was decided. The replica stops before executing it. */
  | { readonly type: "levelUnknown"; readonly error: QuorateError }
  /** Nothing more is decided in this view. */
  | { readonly type: "viewLink"; readonly link: Link }
  /** A member sent a message that no correct replica would send. */
  | { readonly type: "misbehaved"; readonly replica: ReplicaId; readonly code: string }
  /** A member signed two conflicting WRITEs. Both signatures are verified. */
  | { readonly type: "equivocated"; readonly equivocation: Equivocation }
  /** The vote is withheld for now. */
  | { readonly type: "suspect"; readonly leader: ReplicaId; readonly reason: "HELD_UNPROVEN" | "HELD_DRIFT" };
