/**
 * The text of a *receipt*: unsigned lines, an empty line, and a signed note in the format of c2sp.org/signed-note
 * (docs/reference/receipts.md). `parseReceipt` accepts only what `receiptText` writes, and verifies nothing.
 */
import { bytesOf, concat, type Digest, hex, latin1, utf8 } from "../base/bytes.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import type { Member } from "../ordering/view.ts";
import { NOTE_ENTRIES_MAX } from "./note.ts";
import { refusal } from "./refusal.ts";

export const RECEIPT_FIRST_LINE = "quorate/receipt/1";
/** Maximum length of a receipt, in characters. */
export const RECEIPT_BYTES_MAX = 8 * 1024 * 1024;
export const RECEIPT_LINKS_MAX = 1_000;
/** Enough for every member, plus cosigners. */
export const SIGNATURES_MAX = 100;
export const SIGNATURE_MARK = "\u2014";

const KEY_ID_BYTES = 4;
/** The algorithm identifier in signed notes. */
const ED25519 = 1;

export interface NoteSignature {
  readonly name: string;
  /** The first four bytes of a hash of name and public key, as a latin1 string. */
  readonly keyId: string;
  readonly signature: Uint8Array;
}

export interface SignedNote {
  /** The signed bytes: the text of a note, with its last newline. */
  readonly text: string;
  readonly signatures: readonly NoteSignature[];
}

export interface ReceiptParts extends SignedNote {
  readonly links: readonly Uint8Array[];
  /** Values of the note's entries, each once. Any of them may be left out. */
  readonly values: readonly Uint8Array[];
  /** A Merkle proof; present only if the note is a signed tree head. */
  readonly proof: Uint8Array | null;
}

type Signing = Pick<Member, "id" | "signKey">;

/** The name and key id that identify a member in a signature line. */
export function noteKey(
  crypto: VerifyingCrypto,
  genesis: Digest,
  member: Signing,
): Pick<NoteSignature, "name" | "keyId"> {
  const name = `quorate/${hex(genesis).slice(0, 16)}/${member.id}`;
  return { name, keyId: crypto.sha256(concat([utf8(`${name}\n`), typedKey(member)])).slice(0, KEY_ID_BYTES) };
}

/** A member's key in the format that other signed-note tools read. */
export function verifierKey(crypto: VerifyingCrypto, genesis: Digest, member: Signing): string {
  const { name, keyId } = noteKey(crypto, genesis, member);
  return `${name}+${hex(keyId)}+${base64(typedKey(member))}`;
}

function typedKey({ signKey }: Signing): Uint8Array {
  return concat([Uint8Array.of(ED25519), signKey]);
}

export function receiptText(parts: SignedNote & Partial<ReceiptParts>): string {
  const { links = [], values = [], proof = null } = parts;
  const lines = [
    RECEIPT_FIRST_LINE,
    ...links.map((link) => bytesLine("link", link)),
    ...values.map((value) => bytesLine("value", value)),
    ...(proof === null ? [] : [bytesLine("proof", proof)]),
  ];
  return `${lines.join("\n")}\n\n${signedNoteText(parts)}`;
}

export function signedNoteText({ text, signatures }: SignedNote): string {
  const lines = signatures.map(
    ({ name, keyId, signature }) => `${SIGNATURE_MARK} ${name} ${base64(concat([bytesOf(keyId), signature]))}\n`,
  );
  return `${text}\n${lines.join("")}`;
}

/** For empty bytes, omits the space, because mail programs strip trailing spaces. */
export function bytesLine(word: string, bytes: Uint8Array): string {
  return bytes.length === 0 ? word : `${word} ${base64(bytes)}`;
}

/** The inverse of `bytesLine`; null if the line does not match. */
export function bytesIn(word: string, line: string): Uint8Array | null {
  if (line === word) return new Uint8Array(0);
  return line.startsWith(`${word} `) ? fromBase64(line.slice(word.length + 1)) : null;
}

function base64(bytes: Uint8Array): string {
  return btoa(latin1(bytes));
}

/** Null unless the text is the canonical base64 of at least one byte. `atob` also accepts other forms. */
function fromBase64(text: string): Uint8Array | null {
  try {
    const bytes = atob(text);
    return bytes.length > 0 && btoa(bytes) === text ? bytesOf(bytes) : null;
  } catch {
    return null;
  }
}

/** Does not parse the note's text. @throws QuorateError RECEIPT_INVALID */
export function parseReceipt(text: string): ReceiptParts {
  if (text.length > RECEIPT_BYTES_MAX)
    throw refusal("TOO_LARGE", "the text exceeds the maximum size of a receipt (8 MiB)");
  if (!text.startsWith(`${RECEIPT_FIRST_LINE}\n`)) {
    throw refusal("FORM", `the text is not a receipt: its first line is not ${RECEIPT_FIRST_LINE}`);
  }
  const [unsigned = "", note, signatures, more] = text.split("\n\n", 4);
  if (note === undefined || signatures === undefined || !text.endsWith("\n")) {
    throw refusal("FORM", "the receipt ends before its signatures are complete; was it truncated?");
  }
  if (more !== undefined) throw refusal("FORM", "the receipt has more than two empty lines");
  return { ...unsignedOf(unsigned), text: `${note}\n`, signatures: signaturesOf(signatures) };
}

/** Parses the first line and the unsigned lines, without the last newline. @throws QuorateError RECEIPT_INVALID */
export function unsignedOf(text: string): Pick<ReceiptParts, "links" | "values" | "proof"> {
  // Split off one line more than a receipt can have, to detect extra lines.
  const lines = text.split("\n", RECEIPT_LINKS_MAX + NOTE_ENTRIES_MAX + 3);
  let at = 1;
  const all = (word: string, max: number): Uint8Array[] => {
    const found: Uint8Array[] = [];
    for (let bytes = bytesIn(word, lines[at] ?? ""); bytes !== null; bytes = bytesIn(word, lines[++at] ?? "")) {
      if (found.push(bytes) > max) throw refusal("TOO_LARGE", `the receipt has more than ${max} "${word}" lines`);
    }
    return found;
  };
  const links = all("link", RECEIPT_LINKS_MAX);
  const values = all("value", NOTE_ENTRIES_MAX);
  const [proof = null] = all("proof", 1);
  if (at < lines.length) {
    throw refusal("FORM", `line ${at + 1} of the receipt is not a link, value or proof in base64, or is out of order`);
  }
  return { links, values, proof };
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: signed notes forbid them.
const NOT_IN_KEY_NAME = /[\x00-\x1f+\p{White_Space}\p{Surrogate}]/u;

/**
 * Parses the signature lines, including the last newline. Only the size of the whole text limits a name or a signature,
 * because a cosigner may use any algorithm.
 * @throws QuorateError RECEIPT_INVALID
 */
export function signaturesOf(text: string): NoteSignature[] {
  const lines = text.slice(0, -1).split("\n", SIGNATURES_MAX + 1);
  if (lines.length > SIGNATURES_MAX) throw refusal("TOO_LARGE", `the note has more than ${SIGNATURES_MAX} signatures`);
  return lines.map((line, index) => {
    const [mark, name = "", encoded = "", more] = line.split(" ", 4);
    const isNamed = mark === SIGNATURE_MARK && name !== "" && !NOT_IN_KEY_NAME.test(name);
    const bytes = isNamed && more === undefined ? fromBase64(encoded) : null;
    if (bytes === null || bytes.length <= KEY_ID_BYTES) {
      throw refusal("FORM", `signature line ${index + 1} is malformed; was the receipt truncated or changed?`);
    }
    return { name, keyId: latin1(bytes.subarray(0, KEY_ID_BYTES)), signature: bytes.subarray(KEY_ID_BYTES) };
  });
}
