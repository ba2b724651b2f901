/**
 * Checks a part of the log that contains its own proof (protocol sections 4.7 and 6). A HISTORY message names h(from - 1), the
 * history digest before its first batch. The digests of its batches continue from there. The certificate in the message proves all batches
 * before its own instance.
 */

import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { batchDigestOf } from "../../protocol/ordering/batch.ts";
import { certificateChecksAt, isVerified } from "../../protocol/ordering/certificate.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import { type ProvenBatch, provenCount, segmentOf } from "../recovery/segments.ts";

/**
 * Returns the batches that the certificate proves, from the first one on. Returns an empty list if the certificate proves none or is not
 * valid. In cft mode the list is always empty, because there a certificate has no signatures. It proves something only to a replica that
 * received it directly from the member that accepted the batch.
 */
export function provenBatches(crypto: Crypto, chain: ViewChain, history: MessageOf<"HISTORY">): readonly ProvenBatch[] {
  const { batches, proof } = history;
  const view = chain.genesis;
  if (!proof || batches.length === 0 || view.mode === "cft") return [];
  const segment = segmentOf(crypto, view, history);
  const count = provenCount(crypto, view, segment, proof);
  if (count === "false" || count === 0) return [];
  const checks = certificateChecksAt((instance) => chain.at(instance), proof.certificate);
  if (checks === null || checks === "unknown") return [];
  const valid = checks.every((check) => isVerified(crypto, check));
  return valid ? segment.batches.slice(0, count) : [];
}

/** Returns a HISTORY with only the first `count` of the proven batches. The same certificate proves all of them. */
export function provenPrefix(crypto: Crypto, history: MessageOf<"HISTORY">, count: number): MessageOf<"HISTORY"> {
  const { from, batches, proof } = history;
  if (!proof || count === batches.length) return history;
  const { certificate, links } = proof;
  const beyond = batches.slice(count, certificate.instance - from + 1).map((bytes) => batchDigestOf(crypto, bytes));
  const last = from + batches.length - 1;
  const rest = certificate.instance > last ? links : [];
  return { ...history, batches: batches.slice(0, count), proof: { certificate, links: [...beyond, ...rest] } };
}
