/** The state of one instance: its candidate batches, its journal record, and the round of the installed regency. */

import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { Certificate, MessageOf } from "../../../protocol/ordering/messages.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { type Vote, VoteBox } from "./votes.ts";

/** A batch that this instance may decide, with its history digest h(i). */
export interface Candidate {
  readonly digest: Digest;
  readonly batchDigest: Digest;
  readonly bytes: Uint8Array;
  readonly batch: Batch;
  /** Set if the batch ends the view. */
  readonly next: View | null;
  /** False for an UPGRADE that the administrators did not sign, or to an unknown level. */
  readonly votable: boolean;
}

export interface BatchProposal {
  /** Null if the batch came with a SYNC. */
  readonly message: MessageOf<"PROPOSE"> | null;
  readonly candidate: Candidate;
  readonly envelopes: readonly Uint8Array[];
  readonly sinceUs: number;
  readonly unproven: Set<Digest>;
  /** A SYNC selected the batch, or this replica proposed it. Its requests and timestamp are then not checked. */
  readonly selected: boolean;
  verifying: boolean;
}

/**
 * A write certificate in progress. The ACCEPT is sent once it is verified and journaled. In cft mode it has no votes.
 */
export interface Certification {
  readonly instance: number;
  readonly digest: Digest;
  readonly votes: readonly Vote[];
  verified: boolean;
  journaled: boolean;
}

/** Signed if the batch ends the view. */
export type Accept = MessageOf<"ACCEPT"> | MessageOf<"SIGNED_ACCEPT">;

/**
 * How far this replica is in a round. It can skip phases: there is no WRITE in cft mode, and the WRITEs of others can
 * overtake the proposal. It moves back only from "certifying", if a signature is invalid. The others can decide the
 * instance in any phase.
 */
export type RoundPhase = "waiting" | "proposed" | "written" | "certifying" | "accepted";

/** The attempt to decide an instance in one regency. This replica's messages are kept for resending. */
export class VotingRound {
  readonly regency: number;
  readonly writes = new VoteBox();
  readonly accepts = new VoteBox();
  proposal: BatchProposal | null = null;
  /** Measurements for the deadlines. Agreement reads neither this field nor the next. */
  arrival: { readonly sinceUs: number; lastUs: number; bytes: number } | null = null;
  executionUs = 0;
  /** The leader proposed an invalid batch, so its further proposals are ignored. */
  refused = false;
  ownWrite: MessageOf<"WRITE"> | null = null;
  certification: Certification | null = null;
  ownAccept: Accept | null = null;

  constructor(regency: number) {
    this.regency = regency;
  }

  get phase(): RoundPhase {
    if (this.ownAccept) return "accepted";
    if (this.certification) return "certifying";
    if (this.ownWrite) return "written";
    return this.proposal ? "proposed" : "waiting";
  }

  /** True once this replica has voted for the proposal or begun to build a certificate. */
  get answered(): boolean {
    const { phase } = this;
    return phase !== "waiting" && phase !== "proposed";
  }
}

/** The newest record given to the journal for an instance. It replaces earlier ones. */
export interface LastRecord {
  readonly digest: Digest;
  /** Null if the record states only that the batch is decided. */
  readonly certification: Certification | null;
  /** False if the certificate turned out to be invalid. */
  certified: boolean;
  durable: boolean;
}

export class RunningInstance {
  readonly instance: number;
  /** When the instance could first have been proposed, on the monotonic clock. */
  readonly sinceUs: number;
  readonly candidates = new Map<Digest, Candidate>();
  round: VotingRound;
  lastRecord: LastRecord | null = null;
  /** A peer's verified certificate of the decided batch. */
  peerCertificate: Certificate | null = null;
  /** Others have voted for a batch that is missing here. */
  lacksBatch = false;
  /** How often a member was asked for the batch, if this is the last instance of a fetched state. */
  batchRequests = 0;

  constructor(options: { instance: number; regency: number; sinceUs: number }) {
    this.instance = options.instance;
    this.sinceUs = options.sinceUs;
    this.round = new VotingRound(options.regency);
  }
}
