/**
 * Inputs and effects of the pure part of a state transfer (protocol section 6). server/transfer/ performs them in
 * order.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { SignatureCheck } from "../../protocol/ordering/certificate.ts";
import type { ImageHeader } from "../../protocol/ordering/image.ts";
import type { Certificate, Message } from "../../protocol/ordering/messages.ts";
import type { Progress } from "../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { TransferPhase } from "../../protocol/status.ts";
import type { LogRequestsPort } from "./log-requests.ts";
import type { ProvenBatch } from "./segments.ts";

export type { ProvenBatch } from "./segments.ts";

/** A chunk verified against its manifest. Duplicates a storage type, which this folder may not import. */
export interface VerifiedChunk {
  readonly digest: Digest;
  readonly bytes: number;
  readonly entries: readonly (readonly [key: string, value: Uint8Array])[];
  /** The chunk as it was received. The entries share its memory. */
  readonly encoded: Uint8Array;
}

export type TransferInput =
  /**
   * `instance`: the current state's last instance; only newer checkpoints help. `optional`: the journal continues this
   * state without a gap, so the missing log would suffice. `held`: the bytes of each staged chunk, by digest.
   */
  | {
      readonly type: "started";
      readonly nowUs: number;
      readonly instance: number;
      readonly optional: boolean;
      readonly held: ReadonlyMap<Digest, number>;
      /** Members whose checkpoints or trial batches may have ended an earlier process, oldest first. */
      readonly suspects?: readonly ReplicaId[];
    }
  | { readonly type: "tick"; readonly nowUs: number }
  | { readonly type: "message"; readonly from: ReplicaId; readonly message: Message }
  | { readonly type: "progress"; readonly from: ReplicaId; readonly progress: Progress }
  | { readonly type: "connected"; readonly peer: ReplicaId }
  | { readonly type: "disconnected"; readonly peer: ReplicaId }
  | { readonly type: "verified"; readonly ticket: number; readonly valid: readonly boolean[] }
  | StagingReport;

/** The result of an effect on the staged state. */
export type StagingReport =
  | { readonly type: "staged"; readonly digests: readonly Digest[] }
  /** The staged chunks are now a state on which batches can be executed. */
  | { readonly type: "completed" }
  | { readonly type: "replayed" }
  | { readonly type: "root"; readonly instance: number; readonly root: Digest }
  /** The root that the state would have after this instance; null if its batch cannot be executed. */
  | {
      readonly type: "tried";
      readonly instance: number;
      readonly root: Digest | null;
      /** Set if the batch has a level that this release does not know. */
      readonly unsupported?: QuorateError | null;
    }
  /**
   * The staged state cannot be loaded, a batch cannot be executed on it, or its chunks overlap (then `error` is null).
   * Never happens with an honest donor.
   */
  | { readonly type: "unusable"; readonly error: unknown }
  /** The staged state may be true, but needs a later release or a larger heap. */
  | { readonly type: "unsupported"; readonly error: QuorateError }
  | { readonly type: "discarded"; readonly held: ReadonlyMap<Digest, number> };

export type TransferEffect =
  | { readonly type: "send"; readonly to: ReplicaId; readonly message: Message }
  | { readonly type: "verify"; readonly ticket: number; readonly checks: readonly SignatureCheck[] }
  | { readonly type: "chosen"; readonly donor: ReplicaId; readonly header: ImageHeader }
  | { readonly type: "dropped"; readonly donor: ReplicaId; readonly code: string }
  /**
   * The replica sent something provably false. With `final` it is not used again in that role: as donor, source of the
   * log, or confirmer.
   */
  | { readonly type: "blame"; readonly replica: ReplicaId; readonly code: string; readonly final: boolean }
  /** The staged state is confirmed: enough other members have the same roots. `instance` is its last instance. */
  | { readonly type: "believed"; readonly instance: number }
  /**
   * Ends the transfer: the data of W members, and therefore of a correct one, needs a later release or a larger heap.
   */
  | { readonly type: "unsupported"; readonly error: QuorateError }
  /** Ends the transfer: no member has anything newer, or there is no donor and the missing log may suffice. */
  | { readonly type: "needless" }
  | StagingEffect;

/** Steps on the staged state, strictly one after another. All but `retain` and `accepted` are answered by a report. */
export type StagingEffect =
  /** Drop all staged chunks except these. */
  | { readonly type: "retain"; readonly digests: ReadonlySet<Digest> }
  /** Write these chunks to disk in one synced write. Answered by `staged`. */
  | { readonly type: "stage"; readonly chunks: readonly VerifiedChunk[] }
  /** All chunks are staged. Build a state from them. Answered by `completed` or `unusable`. */
  | { readonly type: "complete"; readonly place: Position; readonly donor: ReplicaId }
  /** Execute these batches in order. Answered by `replayed` or `unusable`. */
  | { readonly type: "replay"; readonly batches: readonly ProvenBatch[] }
  /** Execute the confirmer's batch on the staged state, compute the root, and undo the batch. Answered by `tried`. */
  | { readonly type: "try"; readonly batch: ProvenBatch; readonly confirmer: ReplicaId }
  /** Compute the root of the staged state, whose last instance is `instance`. Answered by `root`. */
  | { readonly type: "computeRoot"; readonly instance: number }
  /** The donor was dropped. Keep the staged chunks unless a state was made from them. Answered by `discarded`. */
  | { readonly type: "discard" }
  /**
   * Ends the transfer at `place`. `certificate` becomes the replica's newest (`Offers.certificateAt`). If `settledFrom`
   * is above 0, some entries may be wrong until that instance is executed (decision 021).
   */
  | {
      readonly type: "accepted";
      readonly certificate: Certificate | null;
      readonly place: Position;
      readonly settledFrom: number;
    };

export interface TransferState {
  readonly phase: TransferPhase;
  readonly donor: ReplicaId | null;
  /** Members that delivered proven log. */
  readonly sources: readonly ReplicaId[];
  /** The instance of the staged state, or of the checkpoint being fetched; 0 if there is neither. */
  readonly instance: number;
  /** The highest instance known to be decided. */
  readonly target: number;
  readonly bytes: number;
  readonly bytesTotal: number;
  /** Bytes of chunks and log received, including incomplete messages. */
  readonly receivedBytes: number;
  /** Estimated bytes of chunks and log still to fetch. */
  readonly missingBytes: number;
  /** True if there are batches to execute on top of the checkpoint. */
  readonly replays: boolean;
  readonly fetched: boolean;
}

export interface TransferPort extends LogRequestsPort {
  verify(checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void): void;
  blame(replica: ReplicaId, code: string, final: boolean): void;
}
