/**
 * Finds the characters that an editor shows as nothing, or as an ordinary space. In a name, one would make a lookalike
 * key, and the deploy would delete the real one. An escape such as `\u200b` can be seen, so it is accepted.
 */

import { visit } from "jsonc-parser";
import { lineAt } from "../../protocol/config/json-text.ts";
import { LineError } from "../input/jsonl.ts";
import { escapedUnits } from "../terminal/text.ts";

/** U+2800 is the Braille pattern without dots. */
const INVISIBLE = /[[\p{Cc}\p{Cf}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]--[ \n]]/gv;
/** Where such characters show: in emoji, as joiners in Persian and Indic words, and as the wide space between words. */
const SHOWN =
  /\p{RGI_Emoji}|(?<=[\p{sc=Arabic}\p{Mn}])[\u200c\u200d](?=\p{L})|(?<=[\p{L}--\p{ASCII}])\u3000(?=\p{L})/gv;

/** The first such character, as in "a no-break space (U+00A0)", or null. */
export function findInvisible(text: string): string | null {
  if (text.search(INVISIBLE) < 0) return null;
  const rest = text.replace(SHOWN, "");
  const code = rest.codePointAt(rest.search(INVISIBLE));
  if (code === undefined) return null;
  const number = code.toString(16).toUpperCase().padStart(4, "0");
  return `${code === 0xa0 ? "a no-break space" : "an invisible character"} (U+${number})`;
}

/** Whether the text has such characters only at its ends, around ASCII, as in a pasted `false` or host name. */
export function isPaddedAscii(text: string): boolean {
  const rest = text.replace(INVISIBLE, "");
  return rest !== text && /^[ -~]*$/.test(rest) && text.includes(rest);
}

/**
 * For JSON or YAML text that has such characters only inside double quotes. A line in which all of them show stays
 * readable. In another line all are escaped, because a joiner no longer shows after an escape.
 */
export function escapeInvisible(text: string): string {
  if (text.search(INVISIBLE) < 0) return text;
  return text.replace(/[^\n]+/g, (line) => (findInvisible(line) ? line.replace(INVISIBLE, escapedUnits) : line));
}

/** The name is `text` from `start` to `end`, with its quotes and escapes. @throws LineError */
export function checkWrittenName(text: string, { start, end }: { start: number; end: number }): void {
  const found = findInvisible(text.slice(start, end));
  if (found === null) return;
  const todo = "remove it, or use an ordinary space; to keep it, write it as a \\u escape in double quotes";
  throw new LineError(`line ${lineAt(text, start)}: ${found} is in a name, or next to it; ${todo}`);
}

/** `text` is valid JSON. @throws LineError */
export function checkJsonNames(text: string): void {
  // A tab can only be indentation.
  if (text.replaceAll("\t", "").search(INVISIBLE) < 0) return;
  visit(text, { onObjectProperty: (_, start, length) => checkWrittenName(text, { start, end: start + length }) });
}

/** Files that Windows has saved and `cat` has joined have a byte-order mark where each began. */
export function withoutInnerMarks(text: string): string {
  return text.replace(/(?<=^|\n)\ufeff+/g, "");
}
