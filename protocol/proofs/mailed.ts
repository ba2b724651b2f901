/**
 * Repairs the damage that editors and mail programs do to a receipt or to evidence. The repair need not be trusted,
 * because the strict parsers and the signatures validate its result. Undamaged text is left unchanged.
 */
import { fromHex } from "../base/bytes.ts";
import { compressedText } from "../config/compression.ts";
import { fileText } from "../config/file-text.ts";
import { NOTE_FIRST_LINE } from "./note.ts";
import { SIGNATURE_MARK } from "./receipt.ts";
import { isRefusal, type RefusalReason, refusal } from "./refusal.ts";

/** Enough for the largest receipt in UTF-16. */
export const SAVED_BYTES_MAX = 20 * 1024 * 1024;
/** Characters that are expensive to repair; their count is limited. */
const COSTLY = /[\r\n=\u00a0\u201c-\u201e]/g;
/** Enough for the largest receipt in quoted-printable (three such characters per line). */
const COSTLY_MAX = 400_000;

const FIRST_LINE = /^([> \t]{0,40})quorate\/[a-z-]{1,32}\/\d{1,4}$/;
/** Matches a member's signature line, even if its leading dash was dropped or garbled. */
const MEMBER_SIGNS = /^((?![a-z]{3})\S{1,12} )?quorate\/[0-9a-f]{16}\/\d{1,5}(?: |$)/;
/** A name and a signature without a dash. Unlike a number or a digest, the signature is not hexadecimal. */
const NAME_AND_SIGNATURE = /^(?!(?:link|value|proof|signature) )\S+ (?![0-9a-f]*$)[\w+/=]{40}\S*$/;
/** Matches the start of a real line. Continuation lines start with a key, a number, a digest, base64 or "end". */
const BEGINS_LINE = new RegExp(`^(?:(?!end$)[a-z][a-z-]{2,15}(?: |$)|${NOTE_FIRST_LINE}$|${SIGNATURE_MARK} )`);
const ENDS_IN_BASE64 = new RegExp(`^(?:link|value|proof|signature|${SIGNATURE_MARK} \\S+) \\S`);
/** Each signature ends in "=", which quoted-printable writes as "=3D". No undamaged line ends that way. */
const QUOTED_PRINTABLE = /=3D(?:=20|=0D){0,4}$/m;

const AS_ATTACHMENT = "ask for the file as an attachment";

/**
 * Calls `check` with the repaired text of a file. If the check fails, the error also describes any damage found.
 * @throws QuorateError RECEIPT_INVALID
 */
export function withRepaired<T>(saved: string | Uint8Array, check: (text: string) => T): T {
  const compressed = typeof saved === "string" ? null : compressedText(saved);
  if (compressed !== null) throw refusal("FORM", `the file ${compressed}`);
  if (saved.length > SAVED_BYTES_MAX)
    throw refusal("TOO_LARGE", "the file exceeds the maximum size of a receipt (8 MiB)");
  const { text, damage } = repaired(typeof saved === "string" ? saved : fileText(saved));
  try {
    return check(text);
  } catch (error) {
    if (damage === null || !isRefusal(error)) throw error;
    const reason = error.detail.reason as RefusalReason;
    const mayBeDamage = ["FORM", "SIGNATURE", "LINK", "VALUE", "PROOF"].includes(reason);
    throw mayBeDamage ? refusal(reason, `${error.message}; ${damage}, so ${AS_ATTACHMENT}`) : error;
  }
}

function repaired(saved: string): { text: string; damage: string | null } {
  COSTLY.lastIndex = 0;
  for (let count = 0; COSTLY.test(saved); count++) {
    if (count === COSTLY_MAX)
      throw refusal("TOO_LARGE", "the file has too many lines or escape sequences to be a receipt");
  }
  const plain = saved
    .replace(/\r\n?/g, "\n")
    .replaceAll("\u00a0", " ")
    .replace(/[\u201c-\u201e]/g, '"');
  const isEncoded = QUOTED_PRINTABLE.test(plain);
  const lines = withDashes(unquoted(isEncoded ? decodedPrintable(plain) : plain));
  const whole = unwrapped(lines);
  const last = whole.findLastIndex((line) => line.startsWith(SIGNATURE_MARK));
  const damages = [
    last >= 0 &&
      (last < whole.length - 1 || /= ?\S/.test(whole[last] ?? "")) &&
      "other text follows the last signature",
    whole.length < lines.length && "lines seem to have been wrapped by a mail program",
    isEncoded && "the text is in a mail's quoted-printable encoding",
  ];
  return { text: spaced(whole), damage: damages.find((damage) => damage !== false) ?? null };
}

/**
 * Decodes quoted-printable as UTF-8. Another encoding would garble only the dashes, which are restored later, and
 * cosigners' names.
 */
function decodedPrintable(text: string): string {
  const decoder = new TextDecoder();
  return text
    .replaceAll("=\n", "")
    .replace(/(?:=[0-9A-F]{2}){1,1024}/g, (codes) => decoder.decode(fromHex(codes.replaceAll("=", "").toLowerCase())));
}

/** Restores signature dashes. Members' lines are recognized by name, and cosigners' lines by the same garbled dash. */
function withDashes(lines: readonly string[]): string[] {
  const members = lines.map((line) => MEMBER_SIGNS.exec(line));
  const first = members.find((member) => member !== null);
  const dash = first?.[1] ?? "";
  const isCosigner = (line: string): boolean =>
    // A hyphen before a number is a wrapped line of the note, not a signature.
    dash === "" ? NAME_AND_SIGNATURE.test(line) : line.startsWith(dash) && !/^- \d+(?: |$)/.test(line);
  return lines.map((line, at) => {
    const member = members[at];
    if (member) return `${SIGNATURE_MARK} ${line.slice(member[1]?.length ?? 0)}`;
    const isDamaged = first && !line.startsWith(`${SIGNATURE_MARK} `) && isCosigner(line);
    return isDamaged ? `${SIGNATURE_MARK} ${line.slice(dash.length)}` : line;
  });
}

/** The non-empty lines, trimmed and with quote markers removed. */
function unquoted(text: string): string[] {
  const lines = text
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
  const first = lines.findIndex((line) => FIRST_LINE.test(line));
  if (first < 0)
    throw refusal("FORM", "the text is not a receipt: it does not begin with a line such as quorate/receipt/1");
  if (lines.slice(0, first).some((line) => /[^> ]/.test(line))) {
    throw refusal(
      "FORM",
      "other text precedes the first line; keep only the lines from quorate/ to the last signature",
    );
  }
  const depth = (lines[first] ?? "").split(">").length - 1;
  const marks = new RegExp(`^(?:>[ \\t]*){0,${depth}}`);
  return lines.map((line) => line.replace(marks, "")).filter((line) => line !== "");
}

/** Joins wrapped lines. A line break replaced a space, except inside base64. */
function unwrapped(lines: readonly string[]): string[] {
  const whole: string[][] = [];
  for (const line of lines) {
    const pieces = whole.at(-1);
    if (pieces === undefined || BEGINS_LINE.test(line)) whole.push([line]);
    else pieces.push(line);
  }
  return whole.map(([first = "", second, ...rest]) => {
    if (second === undefined) return first;
    const begun = ENDS_IN_BASE64.test(first) ? first + second : `${first} ${second}`;
    return [begun, ...rest].join(ENDS_IN_BASE64.test(begun) ? "" : " ");
  });
}

/** Restores the empty line before each note and before its signatures. */
function spaced(lines: readonly string[]): string {
  const signs = (line = ""): boolean => line.startsWith(SIGNATURE_MARK);
  const begins = (line: string, at: number): boolean =>
    at > 0 && (line === NOTE_FIRST_LINE || (signs(line) && !signs(lines[at - 1])));
  return lines.map((line, at) => `${begins(line, at) ? "\n" : ""}${line}\n`).join("");
}
