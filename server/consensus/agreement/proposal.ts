/**
 * Validates a proposed batch (protocol section 4.2): whether it is well formed and continues the history, whether it
 * breaks a rule, and which of its requests cannot be authenticated here.
 */

import { type Digest, sameBytes } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import type { Position } from "../../../protocol/base/position.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { nextView } from "../../../protocol/membership/next-view.ts";
import { hasStaleReady } from "../../../protocol/membership/ready-age.ts";
import {
  administratorsOf,
  attachesReady,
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
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { decodeRequest, type Request, requestKey } from "../../../protocol/ordering/request.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";
import type { Policy } from "./policy.ts";
import type { BatchProposal, Candidate } from "./running-instance.ts";

const COMPARED_BYTES_MIN = 16 * 1024;

export interface Known {
  /** The requests of a batch that this replica just built. */
  readonly own?: readonly Request[] | undefined;
  /** Digests computed while verifying another member's log. */
  readonly digests?: BatchDigests | undefined;
}

/** `position` is the instance before the batch. Pending requests are not parsed again. */
export function candidateOf(
  context: AgreementContext,
  policy: Pick<Policy, "lookUp" | "guessDigest">,
  position: Position,
  bytes: Uint8Array,
  { own, digests }: Known = {},
): Candidate | Rejection {
  const { crypto, cluster } = context;
  const instance = position.instance + 1;
  const parse = (request: Uint8Array, index: number): Request => {
    const known = own?.[index] ?? pendingCopy(policy, request);
    if (known) return known;
    const digest = digests?.requests.get(index) ?? crypto.sha256(request);
    return policy.lookUp(digest)?.request ?? decodeRequest(crypto, request, digest);
  };
  const batch = decoded(() => decodeBatch(crypto, bytes, parse));
  if (isRejection(batch)) return batch;
  if (batch.instance !== instance) return reject("ignore", "BATCH_INSTANCE");
  const batchDigest =
    digests?.batch ?? batchDigestOf(crypto, bytes, (_, index) => (batch.requests[index] as Request).digest);
  const digest = historyDigest(crypto, { cluster, instance, previous: position.digest, batchDigest });
  // An UPGRADE to an unknown level is valid, because newer releases may know it, but this one could not execute it.
  const votable =
    batch.upgrade === undefined || (batch.upgrade <= context.levelNewest && isSignedUpgrade(context, batch));
  return { digest, batchDigest, bytes, batch, next: viewAfter(crypto, context.view, batch), votable };
}

/** Comparing a large request's bytes is much faster than hashing them again. */
function pendingCopy(policy: Pick<Policy, "lookUp" | "guessDigest">, bytes: Uint8Array): Request | undefined {
  if (bytes.length < COMPARED_BYTES_MIN) return undefined;
  const guess = policy.guessDigest(requestKey(bytes));
  const pending = guess && policy.lookUp(guess)?.request;
  // A faulty client can send different requests with one sequence number, so the key alone proves nothing.
  return pending && sameBytes(pending.bytes, bytes) ? pending : undefined;
}

function isSignedUpgrade({ crypto, cluster, view }: AgreementContext, { requests }: Batch): boolean {
  const request = requests[0];
  const upgrade = request && upgradeIn(request);
  return upgrade != null && isAdministered(crypto, cluster, upgrade.signed, administratorsOf(view));
}

export function viewAfter(crypto: Crypto, view: View, batch: Batch): View | null {
  if (!batch.requests.some(reconfigures)) return null;
  const next = nextView(crypto, view, batch);
  return "view" in next ? next.view : null;
}

/**
 * Why the proposal is invalid, or null; all correct replicas agree. Do not call while `Chain.upgrading`: the level is
 * unknown then.
 */
export function proposalFault(
  context: AgreementContext,
  position: Position,
  candidate: Candidate,
  envelopes: readonly Uint8Array[],
): Rejection | null {
  const { batch } = candidate;
  if (envelopes.length !== batch.requests.length) return reject("ignore", "PROPOSE_ENVELOPES");
  // Agreed time must never go back, because deadlines, sessions and grants are judged by it.
  if (batch.timestampMs < position.timestampMs) return reject("ignore", "PROPOSE_TIMESTAMP");
  if (batch.requests.some((request) => request.cluster !== context.cluster)) return reject("ignore", "PROPOSE_CLUSTER");
  // An UPGRADE needs no envelope, so only the administrators' signatures keep a leader from forging one.
  if (batch.upgrade !== undefined && !isSignedUpgrade(context, batch)) return reject("ignore", "PROPOSE_UPGRADE");
  // Below these levels, a member may run a release that cannot decode the batch.
  if (batch.outlined && context.level() < SINCE.outlinedBatches) return reject("ignore", "PROPOSE_LEVEL");
  if (batch.elapsedMs !== undefined && context.level() < SINCE.elapsedTime) return reject("ignore", "PROPOSE_LEVEL");
  // Require the `attaches` flag. Otherwise a leader could block a join by omitting it, and never be replaced.
  const attaches =
    context.level() >= SINCE.joinByProposal && batch.requests.length === 1 && batch.requests.some(attachesReady);
  if ((batch.attaches ?? false) !== attaches) return reject("ignore", "PROPOSE_LEVEL");
  // Once decided, the change could not be refused: clients compute the next view without knowing the level.
  const [first] = batch.requests;
  if (first && hasStaleReady(first, { level: context.level(), timestampMs: batch.timestampMs }))
    return reject("ignore", "PROPOSE_READY");
  return null;
}

/**
 * Whether early proposals are allowed. In cft mode a second PROPOSE could break agreement; a rotating leader does not
 * own the next instance.
 */
export function allowsEarly(view: View): boolean {
  return view.mode === "bft" && view.rotation === 0;
}

/** A proposal that needs no checks: this replica's own batch, or one that a SYNC selected. */
export function trustedProposal(
  context: AgreementContext,
  message: MessageOf<"PROPOSE"> | null,
  candidate: Candidate,
): BatchProposal {
  const envelopes = message?.envelopes ?? [];
  const { nowUs } = context;
  return { message, candidate, envelopes, sinceUs: nowUs, unproven: new Set(), selected: true, verifying: false };
}

/**
 * Finds the requests that this replica cannot authenticate. They delay its vote, but do not invalidate the proposal.
 * `then` runs after signatures were verified, if there are any. In cft mode the leader's check is trusted, and
 * `proposalFault` has verified an UPGRADE.
 */
export function examine(
  context: AgreementContext,
  policy: Policy,
  message: MessageOf<"PROPOSE"> | null,
  offered: { readonly candidate: Candidate; readonly envelopes: readonly Uint8Array[] },
  then: () => void,
): BatchProposal {
  const { candidate, envelopes } = offered;
  const unproven = new Set<Digest>();
  const checks: SignatureCheck[] = [];
  const checked: Digest[] = [];
  const questionable = context.view.mode === "cft" ? [] : candidate.batch.requests;
  questionable.forEach((request, index) => {
    // A request in the queue was proven when it was admitted.
    if (candidate.batch.upgrade !== undefined || policy.lookUp(request.digest)) return;
    const verdict = policy.authenticate(request, envelopes[index] as Uint8Array);
    if (verdict === "authentic") return;
    unproven.add(request.digest);
    if (verdict === "unproven") return;
    checks.push(verdict);
    checked.push(request.digest);
  });
  const verifying = checks.length > 0;
  const sinceUs = context.nowUs;
  const proposal: BatchProposal = { message, candidate, envelopes, sinceUs, unproven, selected: false, verifying };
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

export function approved(proposal: BatchProposal, timely: boolean): boolean {
  return proposal.selected || (proposal.unproven.size === 0 && timely);
}

/** Rechecks the unproven requests, because their clients' keys may be known by now. */
export function examineAgain(policy: Policy, proposal: BatchProposal): void {
  const { envelopes, candidate, unproven } = proposal;
  candidate.batch.requests.forEach((request, index) => {
    if (!unproven.has(request.digest)) return;
    const known = policy.lookUp(request.digest) !== undefined;
    if (known || policy.authenticate(request, envelopes[index] as Uint8Array) === "authentic") {
      unproven.delete(request.digest);
    }
  });
}

export function unprovenClients({ candidate, unproven }: BatchProposal): readonly Digest[] {
  const requests = candidate.batch.requests.filter((request) => unproven.has(request.digest));
  return [...new Set(requests.map((request) => request.client))];
}
