/** Writes one value, or the part in which two differ, on one line that is safe to print. */
import { quoted } from "../../client/base/text.ts";
import { hex, textOf } from "../../protocol/base/bytes.ts";

/** Accented Latin letters and signs that resemble neither ASCII nor each other. The bundle must be ASCII. */
const DISTINCT =
  /^[\0-\x7f\u00a3\u00a7\u00b0\u20ac\u00c0-\u00d6\u00d8-\u00f6\u00f8-\u010f\u0111-\u0130\u0134-\u0137\u0139-\u013e\u0141-\u0148\u014c-\u017e]*$/u;
/** With less in common, two texts differ at a glance. */
const COMMON_LENGTH_MIN = 12;
const WORD = /[\p{L}\p{N}\p{M}\p{Cs}]/u;

/** Whether other bytes could look the same, so that the text needs its hex. */
export const isConfusable = (text: string): boolean => !DISTINCT.test(text);

export function valueText(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text === null) return `hex ${hex(bytes)}`;
  return isConfusable(text) ? `${quoted(text)} (hex ${hex(bytes)})` : quoted(text);
}

/** JSON keeps its own quotes and backslashes, which already delimit its strings. */
export function jsonText(json: string, bytes: Uint8Array): string {
  return isConfusable(json) ? `${unquoted(json)} (hex ${hex(bytes)})` : unquoted(json);
}

function unquoted(text: string): string {
  return text.replace(/[^"\\]+/g, (part) => quoted(part).slice(1, -1)).replace(/^ | $/g, "\\u{20}");
}

/** The lengths of the common beginning and end. They never overlap, and split no word. */
export function commonEnds(a: string, b: string): { readonly start: number; readonly end: number } {
  const most = Math.min(a.length, b.length);
  let [start, end] = [0, 0];
  while (start < most && a[start] === b[start]) start++;
  while (end < most - start && a[a.length - 1 - end] === b[b.length - 1 - end]) end++;
  const isInWord = (text: string, at: number): boolean => WORD.test(text.charAt(at - 1)) && WORD.test(text.charAt(at));
  while (start > 0 && (isInWord(a, start) || isInWord(b, start))) start--;
  while (end > 0 && (isInWord(a, a.length - end) || isInWord(b, b.length - end))) end--;
  return { start, end };
}

/** Points to a change that is easy to overlook. Words, unlike colours and carets, survive pagers and wrapping. */
export function changedPartRows(older: string, newer: string): string[] {
  const { start, end } = commonEnds(older, newer);
  if (older === newer || start + end < COMMON_LENGTH_MIN) return [];
  const part = (text: string): string => {
    const changed = text.slice(start, text.length - end);
    return changed.includes('"') ? unquoted(changed) : quoted(changed);
  };
  return [`    (changed part: ${part(older)} -> ${part(newer)})`];
}
