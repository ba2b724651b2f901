/**
 * Undoes what saving does to a receipt or to evidence: encodings, line endings, and white space around lines. This need
 * not be trusted, because the strict parsers and the signatures validate its result.
 */
import { exactFileText, NOT_TEXT } from "../config/file-text.ts";
import { NOTE_FIRST_LINE } from "./note.ts";
import { SIGNATURE_MARK } from "./receipt.ts";
import { isRefusal, refusal } from "./refusal.ts";

/** Enough for the largest receipt in UTF-16. */
export const SAVED_BYTES_MAX = 20 * 1024 * 1024;
/** Far more than a receipt or evidence has, also with its line endings doubled. */
const LINES_MAX = 400_000;

const IF_MAILED = "if it was pasted or mailed as text, ask for the file as an attachment";

/** Calls `check` with the canonical text of a file. @throws QuorateError RECEIPT_INVALID */
export function withSavedText<T>(saved: string | Uint8Array, check: (text: string) => T): T {
  if (saved.length > SAVED_BYTES_MAX)
    throw refusal("TOO_LARGE", "the file exceeds the maximum size of a receipt (8 MiB)");
  const text = typeof saved === "string" ? saved : exactFileText(saved);
  if (text === null) throw refusal("FORM", `the file ${NOT_TEXT}`);
  const lines = text.split(/\r\n?|\n/, LINES_MAX);
  if (lines.length === LINES_MAX) throw refusal("TOO_LARGE", "the file has too many lines to be a receipt");
  try {
    return check(spaced(lines.map((line) => line.trim()).filter((line) => line !== "")));
  } catch (error) {
    if (!isRefusal(error) || error.detail.reason !== "FORM") throw error;
    throw refusal("FORM", `${error.message}; ${IF_MAILED}`);
  }
}

/** Restores the empty line before each note and before its signatures. */
function spaced(lines: readonly string[]): string {
  const signs = (line = ""): boolean => line.startsWith(SIGNATURE_MARK);
  const begins = (line: string, at: number): boolean =>
    at > 0 && (line === NOTE_FIRST_LINE || (signs(line) && !signs(lines[at - 1])));
  return lines.map((line, at) => `${begins(line, at) ? "\n" : ""}${line}\n`).join("");
}
