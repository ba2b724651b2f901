/**
 * Checks *segments*: consecutive batches of the log, as one member sends them (protocol sections 4.7 and 6). The sender
 * names the history digest below the first batch, and the hash chain is computed from there up to the certificate in
 * the segment. So the certificate proves the whole segment, including the named digest, whoever sent it.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { Reader } from "../../protocol/base/layout.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type BatchDigests, hashBatch, historyDigest } from "../../protocol/ordering/batch.ts";
import type { SignatureCheck } from "../../protocol/ordering/certificate.ts";
import { type HistoryProof, type MessageOf, statusStatement } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";

/** `digest` is h(instance), as computed here. Proven only once the proof of the segment has been checked. */
export interface ProvenBatch {
  readonly instance: number;
  readonly digest: Digest;
  readonly bytes: Uint8Array;
  /** Digests of the batch and its large requests, so that they are not recomputed when it is decided. */
  readonly digests?: BatchDigests;
}

/** An inclusive range of instances. */
export interface Range {
  readonly from: number;
  readonly to: number;
}

/** `previous` is the history digest below `from`. */
export interface Segment {
  readonly from: number;
  readonly previous: Digest;
  readonly batches: readonly ProvenBatch[];
}

export function rangeOf({ from, batches }: Segment): Range {
  return { from, to: from + batches.length - 1 };
}

export function segmentOf(crypto: Crypto, view: View, message: MessageOf<"HISTORY">): Segment {
  let { previous } = message;
  const batches = message.batches.map((bytes, index) => {
    const instance = message.from + index;
    const digests = hashBatch(crypto, bytes);
    previous = historyDigest(crypto, { cluster: view.cluster, instance, previous, batchDigest: digests.batch });
    return { instance, digest: previous, bytes, digests };
  });
  return { from: message.from, previous: message.previous, batches };
}

/**
 * How many batches the certificate proves; the caller must verify its signatures. "false" if the segment contradicts
 * its own certificate, which only a faulty member's can.
 */
export function provenCount(crypto: Crypto, view: View, segment: Segment, proof: HistoryProof): number | "false" {
  const { certificate, links } = proof;
  const { from, batches } = segment;
  // An older certificate says nothing about these batches, so it does not contradict them either.
  if (certificate.instance < from) return 0;
  const last = from + batches.length - 1;
  let digest = batches[Math.min(certificate.instance, last) - from]?.digest;
  if (certificate.instance > last) {
    // `links` has one batch digest for each instance between the segment's end and the certificate, inclusive.
    if (links.length !== certificate.instance - last) return "false";
    links.forEach((batchDigest, index) => {
      const previous = digest as Digest;
      digest = historyDigest(crypto, { cluster: view.cluster, instance: last + 1 + index, previous, batchDigest });
    });
  }
  if (digest !== certificate.digest) return "false";
  // The certificate's own batch does not count, because a leader change may still decide another one there. Its voters
  // had decided only the instances below it.
  return Math.min(batches.length, certificate.instance - from);
}

/** Proves the history below `instance`: the digest in a verified certificate for it, and the digest of its batch. */
export interface Anchor {
  readonly instance: number;
  readonly digest: Digest;
  readonly batchDigest: Digest;
}

/** How many batches of the segment the anchor proves. */
export function anchoredCount(crypto: Crypto, view: View, { batches }: Segment, anchor: Anchor): number {
  const { instance, batchDigest } = anchor;
  const index = batches.findIndex((batch) => batch.instance === instance - 1);
  const below = batches[index];
  if (!below) return 0;
  const over = historyDigest(crypto, { cluster: view.cluster, instance, previous: below.digest, batchDigest });
  // The anchor's digest covers the whole history, so a mismatch means that these are not the certified batches.
  return over === anchor.digest ? index + 1 : 0;
}

/** The members whose STATUS names this history digest, and the checks of their signatures. W valid ones prove it. */
export function statusChecks(
  view: View,
  statuses: ReadonlyMap<ReplicaId, MessageOf<"STATUS">>,
  { instance, digest }: Pick<ProvenBatch, "instance" | "digest">,
): { readonly members: readonly ReplicaId[]; readonly checks: readonly SignatureCheck[] } {
  const members: ReplicaId[] = [];
  const checks: SignatureCheck[] = [];
  for (const { id, signKey } of view.members) {
    const status = statuses.get(id);
    if (status?.decided !== instance || status.digest !== digest) continue;
    members.push(id);
    checks.push({
      publicKey: signKey,
      statement: statusStatement(view.cluster, status),
      signature: status.signature,
    });
  }
  return { members, checks };
}

/** Reads the timestamp from the batch's header. @throws Malformed */
export function timestampMsOf({ bytes }: ProvenBatch): number {
  const reader = new Reader(bytes);
  reader.u32();
  reader.u53();
  return reader.u53();
}

export function prefix(segment: Segment, count: number): Segment {
  return { ...segment, batches: segment.batches.slice(0, count) };
}
