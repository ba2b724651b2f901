/**
 * What this replica knows about one instance: its possible batches by digest, the batch that is in this replica's journal, and the ballot
 * of the installed regency with its proposal and votes.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";
import { type Vote, VoteBox } from "./votes.ts";

/** A batch that this instance may decide, with its history digest h(i). */
export interface Candidate {
  readonly digest: Digest;
  readonly batchDigest: Digest;
  readonly bytes: Uint8Array;
  readonly batch: Batch;
  /** The view that begins after this batch, if the batch ends the present view. */
  readonly next: View | null;
  /** False if the batch has an UPGRADE that the administrators did not sign, or whose level this release does not know. */
  readonly votable: boolean;
}

/** What a leader proposed in a ballot, and what still keeps this replica from sending its WRITE. */
export interface Proposal {
  /** The PROPOSE message; null if the batch came with a SYNC. */
  readonly message: MessageOf<"PROPOSE"> | null;
  readonly candidate: Candidate;
  readonly envelopes: readonly Uint8Array[];
  readonly sinceUs: number;
  /** Requests whose origin is not proven to this replica yet. */
  readonly unproven: Set<Digest>;
  /**
   * True if a SYNC proves that the replicas must continue with this batch, or if this replica proposed it. Then this replica checks neither
   * the origins of the requests nor the timestamp.
   */
  readonly selected: boolean;
  /** True while signatures of requests are being verified. */
  verifying: boolean;
}

/**
 * The certificate for this replica's ACCEPT. Before the ACCEPT is sent, the certificate must be verified, and the accept record must be on
 * disk. In cft mode the certificate has no votes.
 */
export interface Certification {
  readonly instance: number;
  readonly digest: Digest;
  readonly votes: readonly Vote[];
  verified: boolean;
  journaled: boolean;
}

/** An ACCEPT in the form in which it is sent. An ACCEPT for a batch that ends the view is signed. */
export type Accept = MessageOf<"ACCEPT"> | MessageOf<"SIGNED_ACCEPT">;

/** The attempt to decide an instance in one regency. It keeps this replica's own messages, to send them again after a reconnect. */
export class Ballot {
  readonly regency: number;
  readonly writes = new VoteBox();
  readonly accepts = new VoteBox();
  proposal: Proposal | null = null;
  /** The execution time of the last batch that was executed before the proposal came. The leader could not propose during that time. */
  executionUs = 0;
  /** True if the leader proposed a batch that every correct replica refuses. Then all further proposals in this ballot are ignored. */
  refused = false;
  ownWrite: MessageOf<"WRITE"> | null = null;
  certification: Certification | null = null;
  ownAccept: Accept | null = null;

  constructor(regency: number) {
    this.regency = regency;
  }

  /** True if this replica has sent its WRITE or has begun to write an accept record. Then it does not hold the proposal any more. */
  get answered(): boolean {
    return this.ownWrite !== null || this.certification !== null;
  }
}

/** The newest record that this replica has given to the journal for an instance. It replaces earlier records of the instance on disk. */
export interface LastRecord {
  readonly digest: Digest;
  /** The certificate in the record; null if the record says only that the batch is decided. */
  readonly certification: Certification | null;
  /** False if the certificate is invalid. Then the record proves nothing. */
  certified: boolean;
  durable: boolean;
}

/**
 * A batch that is being fetched by its digest. `asked` is the number of the last request, counted from 0: it determines which replica was
 * asked. `atUs` is the time of that request.
 */
export interface BatchFetch {
  readonly digest: Digest;
  readonly asked: number;
  readonly atUs: number;
}

/** If no batch arrives for this long, the next replica is asked for it. */
export const BATCH_FETCH_RETRY_US = 200_000;

/**
 * Returns the replica to ask for the batch with `digest`. The replicas in `sources` are asked in turn. Returns null while an answer may
 * still come.
 */
export function nextFetch(
  last: BatchFetch | null,
  wanted: { digest: Digest; sources: readonly ReplicaId[]; self: ReplicaId; nowUs: number },
): { readonly fetch: BatchFetch; readonly source: ReplicaId } | null {
  const { digest, self, nowUs } = wanted;
  const current = last?.digest === digest ? last : null;
  if (current && nowUs - current.atUs < BATCH_FETCH_RETRY_US) return null;
  const sources = wanted.sources.filter((source) => source !== self);
  const asked = current ? current.asked + 1 : 0;
  const source = sources[asked % sources.length];
  return source === undefined ? null : { fetch: { digest, asked, atUs: nowUs }, source };
}

export class RunningInstance {
  readonly instance: number;
  /** The earliest time at which this instance could have been proposed, on the monotonic clock. */
  readonly sinceUs: number;
  /**
   * The same time as `sinceUs`, but on the wall clock. If the instance may have been proposed before a restart, that time is not known any
   * more. Then this is the timestamp of the previous batch.
   */
  readonly sinceWallMs: number;
  readonly candidates = new Map<Digest, Candidate>();
  ballot: Ballot;
  lastRecord: LastRecord | null = null;
  fetch: BatchFetch | null = null;

  constructor(options: { instance: number; regency: number; sinceUs: number; sinceWallMs: number }) {
    this.instance = options.instance;
    this.sinceUs = options.sinceUs;
    this.sinceWallMs = options.sinceWallMs;
    this.ballot = new Ballot(options.regency);
  }
}
