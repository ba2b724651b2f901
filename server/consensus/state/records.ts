/** Functions that build journal records and messages. They are pure, and each field of a record or message is set in only one place. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import {
  type Certificate,
  type MessageOf,
  statusStatement,
  writeStatement,
} from "../../../protocol/ordering/messages.ts";
import type { CoreContext } from "./context.ts";
import type { CoreRecord, SignatureCheck } from "./contract.ts";
import type { Candidate, Certification } from "./running-instance.ts";
import type { Vote } from "./votes.ts";

interface Place {
  readonly view: number;
  readonly regency: number;
}

/** Returns the write certificate that consists of these votes of one ballot. */
export function certificateOf(
  { view, regency }: Place,
  { instance, digest, votes }: Pick<Certification, "instance" | "digest" | "votes">,
): Certificate {
  const signed = votes.map((vote) => ({ replica: vote.sender, signature: vote.signature }));
  return { view, regency, instance, digest, votes: signed };
}

/** Returns the accept record: the batch and its write certificate. It must be on disk before the ACCEPT is sent. */
export function acceptRecord({ view, regency }: Place, candidate: Candidate, votes: readonly Vote[]): CoreRecord {
  const { digest, batchDigest, bytes, batch } = candidate;
  const { instance } = batch;
  const certificate = certificateOf({ view, regency }, { instance, digest, votes });
  return { type: "instance", view, regency, instance, digest, batchDigest, batch: bytes, certificate };
}

/** Returns a record without a certificate. It says only that the batch is decided. */
export function decidedRecord({ view, regency }: Place, candidate: Candidate): CoreRecord {
  const { digest, batchDigest, bytes, batch } = candidate;
  const { instance } = batch;
  return { type: "instance", view, regency, instance, digest, batchDigest, batch: bytes, certificate: null };
}

/**
 * Returns the record of a decided batch with a valid certificate from other replicas. It is as good as an accept record of this replica.
 */
export function learnedRecord(candidate: Candidate, certificate: Certificate): CoreRecord {
  const { digest, batchDigest, bytes, batch } = candidate;
  const { view, regency } = certificate;
  return { type: "instance", view, regency, instance: batch.instance, digest, batchDigest, batch: bytes, certificate };
}

export function acceptMessage(
  view: number,
  regency: number,
  vote: { readonly instance: number; readonly digest: Digest },
): MessageOf<"ACCEPT"> {
  return { type: "ACCEPT", view, regency, instance: vote.instance, digest: vote.digest };
}

export function statusMessage(
  { view, cluster, signer }: CoreContext,
  at: Pick<MessageOf<"STATUS">, "regency" | "decided" | "digest" | "abstainingUntil">,
): MessageOf<"STATUS"> {
  const statement = { view: view.id, ...at };
  return { type: "STATUS", ...statement, signature: signer(statusStatement(cluster, statement)) };
}

/** Returns the checks for the signatures of these WRITEs. */
export function writeChecks(
  context: CoreContext,
  place: Place & { readonly instance: number; readonly digest: Digest },
  votes: readonly { readonly replica: number; readonly signature: Uint8Array }[],
): SignatureCheck[] {
  const statement = writeStatement(context.cluster, place);
  return votes.map(({ replica, signature }) => ({
    publicKey: context.member(replica).signKey,
    statement,
    signature,
  }));
}
