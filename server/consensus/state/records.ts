/** Builds the core's journal records and messages. */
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

interface ViewAndRegency {
  readonly view: number;
  readonly regency: number;
}

export function certificateOf(
  { view, regency }: ViewAndRegency,
  { instance, digest, votes }: Pick<Certification, "instance" | "digest" | "votes">,
): Certificate {
  const signed = votes.map((vote) => ({ replica: vote.sender, signature: vote.signature }));
  return { view, regency, instance, digest, votes: signed };
}

/** The record that must be on disk before the ACCEPT is sent. */
export function acceptRecord(
  { view, regency }: ViewAndRegency,
  candidate: Candidate,
  votes: readonly Vote[],
): CoreRecord {
  const { digest, batchDigest, bytes, batch } = candidate;
  const { instance } = batch;
  const certificate = certificateOf({ view, regency }, { instance, digest, votes });
  return { type: "instance", view, regency, instance, digest, batchDigest, batch: bytes, certificate };
}

/** A record without a certificate: it states only that the batch is decided. */
export function decidedRecord({ view, regency }: ViewAndRegency, candidate: Candidate): CoreRecord {
  const { digest, batchDigest, bytes, batch } = candidate;
  const { instance } = batch;
  return { type: "instance", view, regency, instance, digest, batchDigest, batch: bytes, certificate: null };
}

/** A decided batch with a valid certificate from a peer is equivalent to a local accept record. */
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

export function writeChecks(
  context: CoreContext,
  place: ViewAndRegency & { readonly instance: number; readonly digest: Digest },
  votes: readonly { readonly replica: number; readonly signature: Uint8Array }[],
): SignatureCheck[] {
  const statement = writeStatement(context.cluster, place);
  return votes.map(({ replica, signature }) => ({
    publicKey: context.member(replica).signKey,
    statement,
    signature,
  }));
}
