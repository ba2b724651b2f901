/**
 * Checks a HISTORY message by its own certificate, without a replica (protocol sections 4.7 and 6;
 * recovery/segments.ts).
 */

import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { batchDigestOf } from "../../protocol/ordering/batch.ts";
import { isVerified } from "../../protocol/ordering/certificate.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import { judgeSegment, type ProvenBatch, segmentOf } from "../recovery/segments.ts";

/**
 * The prefix of the batches that the certificate proves; empty if it is invalid. Always empty in cft mode, where
 * certificates are unsigned and cannot be forwarded.
 */
export function provenBatches(crypto: Crypto, chain: ViewChain, history: MessageOf<"HISTORY">): readonly ProvenBatch[] {
  const { batches, proof } = history;
  const view = chain.genesis;
  if (!proof || batches.length === 0 || view.mode === "cft") return [];
  const segment = segmentOf(crypto, view, history);
  const verdict = judgeSegment({ crypto, view, viewAt: (instance) => chain.at(instance) }, segment, { proof });
  const isProven = verdict.type === "signed" && verdict.holds(verdict.checks.map((check) => isVerified(crypto, check)));
  return isProven ? segment.batches.slice(0, verdict.count) : [];
}

/** Shortens a HISTORY to its first `count` proven batches, which the same certificate still proves. */
export function provenPrefix(crypto: Crypto, history: MessageOf<"HISTORY">, count: number): MessageOf<"HISTORY"> {
  const { from, batches, proof } = history;
  if (!proof || count === batches.length) return history;
  const { certificate, links } = proof;
  const beyond = batches.slice(count, certificate.instance - from + 1).map((bytes) => batchDigestOf(crypto, bytes));
  const last = from + batches.length - 1;
  const rest = certificate.instance > last ? links : [];
  return { ...history, batches: batches.slice(0, count), proof: { certificate, links: [...beyond, ...rest] } };
}
