/** Builds the core's journal records and messages. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { SignatureCheck } from "../../../protocol/ordering/certificate.ts";
import {
  type Certificate,
  type MessageOf,
  statusStatement,
  writeStatement,
} from "../../../protocol/ordering/messages.ts";
import type { AgreementContext } from "./context.ts";
import type { CoreRecord } from "./effects.ts";
import type { Candidate, Certification } from "./running-instance.ts";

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

/**
 * With a certificate, even a peer's, this is an *accept record*. Without one, it states only that the batch is decided.
 */
export function instanceRecord(
  { view, regency }: ViewAndRegency,
  { digest, batchDigest, bytes, batch: { instance } }: Candidate,
  certificate: Certificate | null,
): CoreRecord {
  return { type: "instance", view, regency, instance, digest, batchDigest, batch: bytes, certificate };
}

export function acceptMessage(
  view: number,
  regency: number,
  vote: { readonly instance: number; readonly digest: Digest },
): MessageOf<"ACCEPT"> {
  return { type: "ACCEPT", view, regency, instance: vote.instance, digest: vote.digest };
}

export function statusMessage(
  { view, cluster, signer }: AgreementContext,
  at: Pick<MessageOf<"STATUS">, "regency" | "decided" | "digest" | "abstainingUntil">,
): MessageOf<"STATUS"> {
  const statement = { view: view.id, ...at };
  return { type: "STATUS", ...statement, signature: signer(statusStatement(cluster, statement)) };
}

export function writeChecks(
  context: AgreementContext,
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
