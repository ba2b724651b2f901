/** Compares two notes as `kv verify` does. */
import { type Contradiction, findingsAmong } from "../../protocol/proofs/contradiction.ts";
import { checkNote, type LinkedNote, type Trust } from "../../protocol/proofs/verify.ts";

/** Null if the notes do not contradict each other. @throws QuorateError RECEIPT_INVALID if one does not verify */
export function culprits(trust: Trust, a: LinkedNote, b: LinkedNote): Contradiction | null {
  const [finding] = findingsAmong(trust.crypto, [checkNote(trust, a), checkNote(trust, b)]);
  return finding ? { why: finding.why, culprits: finding.culprits, dissenters: finding.dissenters } : null;
}
