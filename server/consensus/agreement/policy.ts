/**
 * Everything that agreement asks of the rest of the core. It trusts only `RequestSource`. Any other answer can delay a
 * decision, or choose among authentic requests, but cannot make correct replicas disagree
 * (docs/internals/protocol/safety.md).
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

/** What the envelope alone (MACs or signature) shows about a request's origin. */
export type Authentication = "authentic" | "unproven" | SignatureCheck;

export interface AuthenticRequest {
  readonly request: Request;
  readonly envelope: Uint8Array;
}

/** These two may miss, but must never lie. */
export interface RequestSource {
  authenticate(request: Request, envelope: Uint8Array): Authentication;
  lookUp(digest: Digest): AuthenticRequest | undefined;
}

export interface BatchPlan {
  readonly timestampMs: number;
  readonly elapsedMs: number | undefined;
  /** Those that `lookUp` misses are left out. If the rest is no well-formed batch (`decodeBatch`), the leader halts. */
  readonly digests: readonly Digest[];
}

export interface Policy extends RequestSource {
  /** The digest of the pending request with this client, session and sequence number. */
  guessDigest(key: string): Digest | undefined;
  /** Whether to vote for the times in the running instance's batch now. */
  isTimely(batch: Batch, leader: ReplicaId): boolean;
  /** Voting pauses while more decided batches than this await execution. */
  executionLagMax(): number;
  /** Whether to propose now, in an instance that began at `sinceUs`. */
  isBatchDue(sinceUs: number): boolean;
  wantsEarly(): boolean;
  isEarlyBatchDue(): boolean;
  /** `undecided` is the batch before an early proposal. */
  planBatch(undecided: Batch | null): BatchPlan;
  /** How long to wait before a STOP or STOPDATA is repeated, or a selected batch given up. */
  timeoutUs(step: "stopAgain" | "selection"): number;
  /** Whether to send a member once more what it was sent at `sentUs`. */
  mayRepeat(type: "SYNC" | "BATCH", to: ReplicaId, bytes: number, sentUs: number): boolean;
}

export interface HistorySource {
  /** Reports that a verified certificate proves the history up to this instance. */
  anchor(anchor: { readonly instance: number; readonly digest: Digest; readonly batchDigest: Digest }): void;
  /** Reports that `sources` have all batches below `instance`. */
  historyAt(instance: number, sources: readonly ReplicaId[]): void;
  abstains(member: ReplicaId): boolean;
}
