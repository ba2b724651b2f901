/** Wording that the effects share. An effect lists all its items, because a proposer could hide one behind others. */

import { quotedBytes } from "../../../client/base/text.ts";
import { bytesOf } from "../../../protocol/base/bytes.ts";
import type { KeyRange } from "../../../protocol/store/key-ranges.ts";
import { rangeText } from "../../../protocol/store/refusal-text.ts";

export const quotedKey = (key: string): string => quotedBytes(bytesOf(key));

/** For a change that some key of the range has had. */
export const someKeyText = (range: KeyRange): string => rangeText(range, quotedKey).replace(/^all keys/, "a key");

/** The characters in a row of 100 columns, after the indentation. */
const ROW_LENGTH = 96;
const CUT = "... (the rest is NOT SHOWN here)";

/** Whether a line says that it omits something. A proposer who imitates these words only makes `kv` print more. */
export const isAbridged = (line: string): boolean => /NOT SHOWN here|see the steps/.test(line);

export function rowsOf(lines: readonly string[]): number {
  return lines.reduce((rows, { length }) => rows + Math.ceil(length / ROW_LENGTH), 0);
}

export function shortened(line: string, rows: number): string {
  if (rowsOf([line]) <= rows) return line;
  return line.slice(0, rows * ROW_LENGTH - CUT.length).replace(/[\ud800-\udbff]$/, "") + CUT;
}
