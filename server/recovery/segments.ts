/**
 * Checks segments of the log. A segment is a list of consecutive batches, as one member sends them. A segment contains its own proof, so it
 * does not matter which member sent it (protocol sections 4.7 and 6). The sender names the history digest before the first batch.
 * From this digest, this replica computes the history digests of all batches, up to the instance of the certificate in the segment. Each
 * digest is a hash that also includes the digest before it. So the certificate proves the whole segment, including the digest that the
 * sender named.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { Reader } from "../../protocol/base/layout.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type BatchDigests, hashBatch, historyDigest } from "../../protocol/ordering/batch.ts";
import type { SignatureCheck } from "../../protocol/ordering/certificate.ts";
import { type HistoryProof, type MessageOf, statusStatement } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";

/**
 * One batch of a segment. `digest` is h(instance), the history digest that this replica has computed for the batch. The batch is proven
 * only after this replica has checked the proof of the segment.
 */
export interface ProvenBatch {
  readonly instance: number;
  readonly digest: Digest;
  readonly bytes: Uint8Array;
  /** The digests of the batch and of its large requests. With them, the batch is not hashed again when it is decided. */
  readonly digests?: BatchDigests;
}

/** A range of instances. Both ends are included. */
export interface Range {
  readonly from: number;
  readonly to: number;
}

/**
 * Consecutive batches with their history digests. These digests are computed from `previous`, the history digest of the instance below
 * `from`.
 */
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
 * Returns how many batches of the segment are proven by the certificate in `proof`. The caller must verify the signatures of this
 * certificate. Returns "false" if the segment contradicts its own certificate. The segment of an honest member never does that.
 */
export function provenCount(crypto: Crypto, view: View, segment: Segment, proof: HistoryProof): number | "false" {
  const { certificate, links } = proof;
  const { from, batches } = segment;
  if (certificate.instance < from) return 0;
  const last = from + batches.length - 1;
  let digest = batches[Math.min(certificate.instance, last) - from]?.digest;
  if (certificate.instance > last) {
    if (links.length !== certificate.instance - last) return "false";
    links.forEach((batchDigest, index) => {
      const previous = digest as Digest;
      digest = historyDigest(crypto, { cluster: view.cluster, instance: last + 1 + index, previous, batchDigest });
    });
  }
  if (digest !== certificate.digest) return "false";
  return Math.min(batches.length, certificate.instance - from);
}

/**
 * The data that proves the history below `instance`: the history digest in a verified certificate for this instance, and the digest of its
 * batch.
 */
export interface Anchor {
  readonly instance: number;
  readonly digest: Digest;
  readonly batchDigest: Digest;
}

/** Returns how many batches of the segment are proven by this anchor, which comes from a verified certificate. */
export function anchoredCount(crypto: Crypto, view: View, { batches }: Segment, anchor: Anchor): number {
  const { instance, batchDigest } = anchor;
  const index = batches.findIndex((batch) => batch.instance === instance - 1);
  const below = batches[index];
  if (!below) return 0;
  const over = historyDigest(crypto, { cluster: view.cluster, instance, previous: below.digest, batchDigest });
  return over === anchor.digest ? index + 1 : 0;
}

/**
 * Returns the members that sent a STATUS with this history digest, and the checks of their signatures. W valid signatures prove the digest.
 */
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

/** Returns the agreed time of a batch, from the beginning of its bytes. @throws Malformed */
export function timestampMsOf({ bytes }: ProvenBatch): number {
  const reader = new Reader(bytes);
  reader.u32();
  reader.u53();
  return reader.u53();
}

/** Returns the segment with only its first `count` batches. */
export function prefix(segment: Segment, count: number): Segment {
  return { ...segment, batches: segment.batches.slice(0, count) };
}
