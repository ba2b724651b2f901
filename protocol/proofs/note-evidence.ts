/**
 * The evidence file for notes that contradict each other (docs/reference/receipts.md). It contains only view links and
 * signed notes, so a verifier derives the faulty members independently.
 */
import { encodeLink } from "../membership/view-chain.ts";
import { type Finding, findingsAmong } from "./contradiction.ts";
import {
  bytesLine,
  noteKey,
  RECEIPT_BYTES_MAX,
  type SignedNote,
  signaturesOf,
  signedNoteText,
  unsignedOf,
} from "./receipt.ts";
import { isRefusal, refusal } from "./refusal.ts";
import { type CheckedNote, chainWith, checkNote, refuseCrashMode, type Trust } from "./verify.ts";

export const CONTRADICTION_FIRST_LINE = "quorate/contradiction/1";
/** One note from a quorum, plus one from each of the 21 faulty members that the largest cluster tolerates. */
export const EVIDENCE_NOTES_MAX = 22;

export interface EvidenceParts {
  /** Encoded view links, from view 0 on. */
  readonly links: readonly Uint8Array[];
  readonly notes: readonly SignedNote[];
}

export function evidenceText({ links, notes }: EvidenceParts): string {
  const unsigned = [CONTRADICTION_FIRST_LINE, ...links.map((link) => bytesLine("link", link)), ""].join("\n");
  return [unsigned, ...notes.map(signedNoteText)].join("\n");
}

/** Accepts only what `evidenceText` writes. @throws QuorateError RECEIPT_INVALID */
export function parseEvidence(text: string): EvidenceParts {
  if (text.length > RECEIPT_BYTES_MAX)
    throw refusal("TOO_LARGE", "the text exceeds the maximum size of an evidence file (8 MiB)");
  if (!text.startsWith(`${CONTRADICTION_FIRST_LINE}\n`)) {
    throw refusal("FORM", `the first line is not ${CONTRADICTION_FIRST_LINE}`);
  }
  const [unsigned = "", ...blocks] = text.slice(0, -1).split("\n\n", 2 * EVIDENCE_NOTES_MAX + 2);
  if (blocks.length > 2 * EVIDENCE_NOTES_MAX) {
    throw refusal("TOO_LARGE", `the evidence has more than ${EVIDENCE_NOTES_MAX} notes`);
  }
  if (blocks.length < 4 || blocks.length % 2 !== 0 || !text.endsWith("\n")) {
    throw refusal("FORM", "the evidence does not have two or more complete notes; was it truncated?");
  }
  const { links, values, proof } = unsignedOf(unsigned);
  if (values.length > 0 || proof !== null) throw refusal("FORM", "evidence must not contain values or a proof");
  const notes = Array.from({ length: blocks.length / 2 }, (_, index) => ({
    text: `${blocks[2 * index]}\n`,
    signatures: signaturesOf(`${blocks[2 * index + 1]}\n`),
  }));
  return { links, notes };
}

export interface CheckedEvidence {
  readonly notes: readonly CheckedNote[];
  /** Never empty. */
  readonly findings: readonly Finding[];
}

/** @throws QuorateError RECEIPT_INVALID, also if the notes do not contradict each other */
export function checkEvidence(trust: Trust, text: string): CheckedEvidence {
  refuseCrashMode(trust.chain.genesis);
  const parts = parseEvidence(text);
  const linked = { ...trust, chain: chainWith(trust, parts.links) };
  const notes = parts.notes.map((signed) => checkNote(linked, signed));
  const findings = findingsAmong(trust.crypto, notes);
  if (findings.length === 0) throw refusal("NO_CONTRADICTION", "no two signed notes in it contradict each other");
  return { notes, findings };
}

export interface NoteEvidence {
  readonly text: string;
  /** The ids of the culprits and dissenters, ascending. */
  readonly replicas: readonly number[];
}

/**
 * Builds an evidence file from the notes that contradict each other; null if none do. Notes that do not verify with the
 * views of `trust` are left out: one faulty member must not invalidate the evidence against another.
 */
export function noteEvidence(trust: Trust, first: SignedNote, others: readonly SignedNote[]): NoteEvidence | null {
  const verified = [first, ...others].flatMap((signed) => {
    try {
      return [{ signed, checked: checkNote(trust, signed) }];
    } catch (error) {
      if (isRefusal(error)) return [];
      throw error;
    }
  });
  const used = new Set<number>();
  const replicas = new Set<number>();
  const checked = verified.map((note) => note.checked);
  for (const { between, culprits, dissenters } of findingsAmong(trust.crypto, checked)) {
    if (new Set([...used, ...between]).size > EVIDENCE_NOTES_MAX) break;
    for (const position of between) used.add(position);
    for (const { id } of [...culprits, ...dissenters]) replicas.add(id);
  }
  if (used.size === 0) return null;
  const notes = verified
    .filter((_, position) => used.has(position))
    .map(({ signed, checked }) => withoutCosigners(trust, signed, checked));
  const links = trust.chain.linksFrom(0).map(encodeLink);
  return { text: evidenceText({ links, notes }), replicas: [...replicas].sort((a, b) => a - b) };
}

/** Drops cosigners' signatures, which could push the evidence over its size limit. */
function withoutCosigners({ crypto, genesis }: Trust, signed: SignedNote, { signers }: CheckedNote): SignedNote {
  const keys = signers.map((member) => noteKey(crypto, genesis, member));
  const signatures = signed.signatures.filter(({ name, keyId }) =>
    keys.some((key) => key.name === name && key.keyId === keyId),
  );
  return { text: signed.text, signatures };
}
