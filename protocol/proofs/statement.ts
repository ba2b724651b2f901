/** The facts that a verified receipt proves: the note's entries, or those in a Merkle proof against a signed root. */
import type { Digest } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import type { KeyRange } from "../store/key-ranges.ts";
import { entriesOf, type Note, type NoteEntry, type TreeNote } from "./note.ts";
import { readProof, type ShownLeaves } from "./proof-check.ts";
import type { ReceiptParts } from "./receipt.ts";
import { refusal } from "./refusal.ts";

export interface Statement {
  /** `entries` is complete for these ranges. Empty for a tree head without a proof. */
  readonly ranges: readonly KeyRange[];
  readonly entries: readonly NoteEntry[];
  /** The values, keyed by hash. */
  readonly values: ReadonlyMap<Digest, Uint8Array>;
}

/** @throws QuorateError RECEIPT_INVALID */
export function statementOf(
  crypto: VerifyingCrypto,
  note: Note,
  unsigned: Pick<ReceiptParts, "values" | "proof">,
): Statement {
  const values = valuesOf(crypto, note, unsigned.values);
  const { proof } = unsigned;
  if (note.kind === "tree") return proof === null ? { ranges: [], entries: [], values } : shown(crypto, note, proof);
  if (proof !== null) throw refusal("PROOF", "the receipt has a proof, but its note is not a signed tree head");
  return { ranges: note.ranges, entries: note.entries, values };
}

function valuesOf(crypto: VerifyingCrypto, note: Note, values: readonly Uint8Array[]): Map<Digest, Uint8Array> {
  const unused = new Set(entriesOf(note).flatMap((entry) => (entry.type === "put" ? [entry.valueHash] : [])));
  const byHash = new Map<Digest, Uint8Array>();
  for (const [index, value] of values.entries()) {
    const hash = crypto.sha256(value);
    if (!unused.delete(hash)) {
      const fault = byHash.has(hash) ? "appears twice in the receipt" : "is not a value that the replicas signed";
      throw refusal("VALUE", `value ${index + 1} ${fault}`);
    }
    byHash.set(hash, value);
  }
  return byHash;
}

/** A saved answer lacks the original query, so the range is taken from the proof's first and last leaves. */
function shown(crypto: VerifyingCrypto, head: TreeNote, proof: Uint8Array): Statement {
  const { leaves, hidesBefore, hidesAfter } = leavesOf(crypto, head, proof);
  const whole = head.ranges[0] as KeyRange;
  const [first, last] = [leaves[0], leaves.at(-1)];
  if (hidesBefore && first === undefined) throw refusal("PROOF", "the proof contains no keys");
  const from = hidesBefore && first ? first.key : whole.from;
  const to = hidesAfter && last ? `${last.key}\0` : whole.to;
  return {
    ranges: [{ from, to }],
    entries: leaves.map(({ value, ...leaf }) => ({ type: "put", ...leaf })),
    values: new Map(leaves.flatMap(({ value, valueHash }) => (value === null ? [] : [[valueHash, value] as const]))),
  };
}

function leavesOf(crypto: VerifyingCrypto, head: TreeNote, proof: Uint8Array): ShownLeaves {
  try {
    return readProof(crypto, proof, head.root);
  } catch (error) {
    throw error instanceof Malformed ? refusal("PROOF", error.message) : error;
  }
}
