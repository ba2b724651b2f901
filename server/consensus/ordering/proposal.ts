/**
 * This file judges a proposed batch (protocol section 4.2). The replica checks three things: whether the batch is well formed and
 * continues the replica's history; whether the batch breaks a rule, so that every correct replica refuses it; and which requests in the
 * batch the replica cannot check alone.
 */

import { type Digest, sameBytes } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { HARDENING_LEVEL, SPEED_LEVEL } from "../../../protocol/base/levels.ts";
import type { Position } from "../../../protocol/base/position.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { nextView } from "../../../protocol/membership/next-view.ts";
import {
  administratorsOf,
  isAdministered,
  reconfigures,
  upgradeIn,
} from "../../../protocol/ordering/administration.ts";
import {
  type Batch,
  type BatchDigests,
  batchDigestOf,
  decodeBatch,
  historyDigest,
} from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { decodeRequest, type Request, requestKey } from "../../../protocol/ordering/request.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { isSigned, type RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { SignatureCheck } from "../state/contract.ts";
import type { Candidate, Proposal } from "../state/running-instance.ts";

const COMPARED_BYTES_MIN = 16 * 1024;

/** What a replica already knows about the bytes of a batch, and need not compute again. */
export interface Known {
  /** The requests, if this replica has just made the batch itself. */
  readonly own?: readonly Request[] | undefined;
  /** The digests, if this replica has computed them to check the log of another member. */
  readonly digests?: BatchDigests | undefined;
}

/**
 * Decodes a batch, and computes the history digest h(i) that the history would have with this batch. `position` is the instance before the
 * batch. Requests that this replica already has are not parsed again.
 */
export function candidateOf(
  context: CoreContext,
  queue: RequestQueue,
  position: Position,
  bytes: Uint8Array,
  { own, digests }: Known = {},
): Candidate | Rejection {
  const { crypto, cluster } = context;
  const instance = position.instance + 1;
  const parse = (request: Uint8Array, index: number): Request => {
    const known = own?.[index] ?? pendingCopy(queue, request);
    if (known) return known;
    const digest = digests?.requests.get(index) ?? crypto.sha256(request);
    return queue.authentic(digest)?.request ?? decodeRequest(crypto, request, digest);
  };
  const batch = decoded(() => decodeBatch(crypto, bytes, parse));
  if (isRejection(batch)) return batch;
  if (batch.instance !== instance) return reject("ignore", "BATCH_INSTANCE");
  const batchDigest =
    digests?.batch ?? batchDigestOf(crypto, bytes, (_, index) => (batch.requests[index] as Request).digest);
  const digest = historyDigest(crypto, { cluster, instance, previous: position.digest, batchDigest });
  const votable =
    batch.upgrade === undefined || (batch.upgrade <= context.levelNewest && isSignedUpgrade(context, batch));
  return { digest, batchDigest, bytes, batch, next: viewAfter(crypto, context.view, batch), votable };
}

/** Returns the pending request with exactly these bytes, if it is large. To compare the bytes is much faster than to hash them again. */
function pendingCopy(queue: RequestQueue, bytes: Uint8Array): Request | undefined {
  if (bytes.length < COMPARED_BYTES_MIN) return undefined;
  const pending = queue.find(requestKey(bytes))?.request;
  return pending && sameBytes(pending.bytes, bytes) ? pending : undefined;
}

/** Returns true if the administrators of this view signed the UPGRADE of this batch. */
function isSignedUpgrade({ crypto, cluster, view }: CoreContext, { requests }: Batch): boolean {
  const [request] = requests;
  const upgrade = request && upgradeIn(request);
  return upgrade != null && isAdministered(crypto, cluster, upgrade.signed, administratorsOf(view));
}

/** Returns the view that begins after this batch, or null if the batch does not end `view`. */
export function viewAfter(crypto: Crypto, view: View, batch: Batch): View | null {
  if (!batch.requests.some(reconfigures)) return null;
  const next = nextView(crypto, view, batch);
  return "view" in next ? next.view : null;
}

/**
 * Returns the reason why the batch is invalid, or null. Every correct replica comes to the same result. Do not call this while an UPGRADE
 * waits for its execution (`Chain.upgrading`), because the level of the batch is not known then.
 */
export function invalidity(
  context: CoreContext,
  position: Position,
  candidate: Candidate,
  envelopes: readonly Uint8Array[],
): Rejection | null {
  const { batch } = candidate;
  if (envelopes.length !== batch.requests.length) return reject("ignore", "PROPOSE_ENVELOPES");
  if (batch.timestampMs < position.timestampMs) return reject("ignore", "PROPOSE_TIMESTAMP");
  if (batch.requests.some((request) => request.cluster !== context.cluster)) return reject("ignore", "PROPOSE_CLUSTER");
  if (batch.upgrade !== undefined && !isSignedUpgrade(context, batch)) return reject("ignore", "PROPOSE_UPGRADE");
  if (batch.outlined && context.level() < SPEED_LEVEL) return reject("ignore", "PROPOSE_LEVEL");
  if (batch.elapsedMs !== undefined && context.level() < HARDENING_LEVEL) return reject("ignore", "PROPOSE_LEVEL");
  return null;
}

/**
 * Returns the proposal of a batch that needs no more checks, because this replica proposed the batch itself, or because a SYNC proves that
 * the replicas must continue with this batch.
 */
export function unquestioned(
  context: CoreContext,
  message: MessageOf<"PROPOSE"> | null,
  candidate: Candidate,
): Proposal {
  const envelopes = message?.envelopes ?? [];
  const { nowUs } = context;
  return { message, candidate, envelopes, sinceUs: nowUs, unproven: new Set(), selected: true, verifying: false };
}

/**
 * Finds the requests in a proposal for which this replica cannot check alone whether they come from their clients. Such requests do not
 * make the proposal invalid, but this replica does not vote for it yet. If signatures of clients must be verified, this function returns
 * before that, and `then` runs when the results are there. In cft mode this replica checks no requests, because no replica lies: the
 * leader, or a member that forwarded the request to the leader, has checked it. An UPGRADE needs no check here: `invalidity` has already
 * verified the signatures of the administrators.
 */
export function examine(
  context: CoreContext,
  queue: RequestQueue,
  message: MessageOf<"PROPOSE"> | null,
  offered: { readonly candidate: Candidate; readonly envelopes: readonly Uint8Array[] },
  then: () => void,
): Proposal {
  const { candidate, envelopes } = offered;
  const unproven = new Set<Digest>();
  const checks: SignatureCheck[] = [];
  const checked: Digest[] = [];
  const questionable = context.view.mode === "cft" ? [] : candidate.batch.requests;
  questionable.forEach((request, index) => {
    if (candidate.batch.upgrade !== undefined || queue.authentic(request.digest)) return;
    const verdict = context.authenticate(request, envelopes[index] as Uint8Array);
    if (verdict === "authentic") return;
    unproven.add(request.digest);
    if (verdict === "unproven") return;
    checks.push(verdict);
    checked.push(request.digest);
  });
  const verifying = checks.length > 0;
  const sinceUs = context.nowUs;
  const proposal: Proposal = { message, candidate, envelopes, sinceUs, unproven, selected: false, verifying };
  if (checks.length > 0) {
    context.verify(checks, (valid) => {
      proposal.verifying = false;
      checked.forEach((digest, index) => {
        if (valid[index]) unproven.delete(digest);
      });
      then();
    });
  }
  return proposal;
}

/** Returns true if this replica may send its WRITE for this proposal. `timely` is true if this replica accepts the proposal's timestamp. */
export function approved(proposal: Proposal, timely: boolean): boolean {
  return proposal.selected || (proposal.unproven.size === 0 && timely);
}

/** Checks again the requests that were not proven. This replica may know the keys of their clients by this time. */
export function examineAgain(context: CoreContext, queue: RequestQueue, proposal: Proposal): void {
  const { envelopes, candidate, unproven } = proposal;
  candidate.batch.requests.forEach((request, index) => {
    if (!unproven.has(request.digest)) return;
    const known = queue.authentic(request.digest) !== undefined;
    if (known || context.authenticate(request, envelopes[index] as Uint8Array) === "authentic") {
      unproven.delete(request.digest);
    }
  });
}

/**
 * Returns true if the proposal contains a request that is not signed and whose origin is not proven to this replica. In a view where
 * clients must sign all requests, no correct leader proposes such a request. Call this before other members vouch for requests, because
 * their word does not replace a signature.
 */
export function lacksSignature({ candidate, envelopes, unproven }: Proposal): boolean {
  return candidate.batch.requests.some(
    ({ digest }, index) => unproven.has(digest) && !isSigned(envelopes[index] as Uint8Array),
  );
}

/** Returns the clients whose requests in the proposal are not proven. Each client occurs once. */
export function unprovenClients({ candidate, unproven }: Proposal): readonly Digest[] {
  const requests = candidate.batch.requests.filter((request) => unproven.has(request.digest));
  return [...new Set(requests.map((request) => request.client))];
}
