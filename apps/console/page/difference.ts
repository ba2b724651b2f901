/**
 * The difference between two values, as rows to show: lines of text, of indented JSON, or of hexadecimal bytes. The
 * time and the size of the result are bounded for any values.
 */

import { diffArrays } from "diff";
import { indented } from "./formatted-json.ts";
import { charactersOf, HEX_BYTES_MAX, hexOf, ROW_BYTES, textIn, visibleText } from "./value-text.ts";

const SEARCH_MS_MAX = 250;
/** Equal lines before and after a change. */
const CONTEXT = 3;
const RUN_ROWS_MAX = 150;
const ROWS_MAX = 600;
/** Characters shown on each side of a change in a long line, and of the change itself. */
const AROUND_MAX = 120;
const CHANGE_MAX = 400;
const INDENTS_MAX = 16;

export type Row =
  | {
      readonly type: "equal" | "removed" | "added";
      /** The line number or byte offset: in the old value for a removed row, otherwise in the new value. */
      readonly place: string;
      /** The line in three parts. The middle part is the text that changed. */
      readonly parts: readonly [before: string, changed: string, after: string];
    }
  | { readonly type: "gap"; readonly text: string };

export interface Difference {
  readonly summary: string;
  readonly rows: readonly Row[];
}

interface Run {
  readonly type: "equal" | "removed" | "added";
  readonly lines: readonly string[];
}

export function differenceOf(from: Uint8Array, to: Uint8Array): Difference {
  const ends = equalEnds(from, to);
  if (ends.start === from.length && ends.start === to.length) return { summary: "The values are equal.", rows: [] };
  const [older, newer] = [textIn(from), textIn(to)];
  if (older === null || newer === null) return ofBytes(from, to, ends);
  const isPacked = [older, newer].some((text) => text !== "" && !text.trim().includes("\n"));
  const [olderJson, newerJson] = isPacked ? [indented(older, INDENTS_MAX), indented(newer, INDENTS_MAX)] : [null, null];
  if (olderJson === null || newerJson === null) return ofText(older, newer, "");
  if (olderJson === newerJson) return ofText(older, newer, " The JSON differs only in whitespace.");
  return ofText(olderJson, newerJson, " The JSON is indented here.");
}

/** The lengths of the common prefix and the common suffix, which never overlap. */
function equalEnds<T>(a: ArrayLike<T>, b: ArrayLike<T>): { readonly start: number; readonly end: number } {
  const most = Math.min(a.length, b.length);
  let [start, end] = [0, 0];
  while (start < most && a[start] === b[start]) start++;
  while (end < most - start && a[a.length - 1 - end] === b[b.length - 1 - end]) end++;
  return { start, end };
}

function ofText(older: string, newer: string, remark: string): Difference {
  // If only one value ends with a newline, that shows as an empty line.
  const bothEnd = [older, newer].every((text) => text === "" || text.endsWith("\n"));
  const linesOf = (text: string): string[] => (text === "" ? [] : (bothEnd ? text.slice(0, -1) : text).split("\n"));
  const { runs, isShortest } = runsOf(linesOf(older), linesOf(newer));
  const count = (type: Run["type"]): number =>
    runs.reduce((sum, run) => sum + (run.type === type ? run.lines.length : 0), 0);
  const summary = isShortest
    ? `${linesText(count("removed"))} removed, ${count("added")} added.`
    : "Too many lines differ to match them, so everything from the first to the last difference is shown as replaced.";
  return { summary: summary + remark, rows: rowsOf(runs, (index) => String(index + 1)) };
}

function ofBytes(from: Uint8Array, to: Uint8Array, { start, end }: ReturnType<typeof equalEnds>): Difference {
  const first = Math.max(0, (Math.floor(start / ROW_BYTES) - 1) * ROW_BYTES);
  const linesOf = (bytes: Uint8Array): string[] => {
    const lines: string[] = [];
    const last = Math.min(bytes.length, bytes.length - end + ROW_BYTES, first + HEX_BYTES_MAX);
    for (let at = first; at < last; at += ROW_BYTES) {
      const row = bytes.subarray(at, at + ROW_BYTES);
      lines.push(`${hexOf(row).padEnd(3 * ROW_BYTES)} ${charactersOf(row)}`);
    }
    return lines;
  };
  const isCut = Math.max(from.length, to.length) - end > first + HEX_BYTES_MAX;
  const summary =
    `Old size: ${from.length} bytes; new size: ${to.length}. The first ${start} and the last ${end} bytes are unchanged.` +
    (isCut ? ` Only ${HEX_BYTES_MAX} bytes are shown, starting at the first difference.` : "");
  const { runs } = runsOf(linesOf(from), linesOf(to));
  return { summary, rows: rowsOf(runs, (index) => String(first + index * ROW_BYTES)) };
}

function runsOf(older: string[], newer: string[]): { readonly runs: readonly Run[]; readonly isShortest: boolean } {
  const { start, end } = equalEnds(older, newer);
  const [removed, added] = [older.slice(start, older.length - end), newer.slice(start, newer.length - end)];
  const isPlain = removed.length === 0 || added.length === 0;
  const found = isPlain ? undefined : diffArrays(removed, added, { timeout: SEARCH_MS_MAX });
  const middle: Run[] = found?.map((run) => ({
    type: run.added ? "added" : run.removed ? "removed" : "equal",
    lines: run.value,
  })) ?? [
    { type: "removed", lines: removed },
    { type: "added", lines: added },
  ];
  const runs: Run[] = [
    { type: "equal", lines: newer.slice(0, start) },
    ...middle,
    { type: "equal", lines: newer.slice(newer.length - end) },
  ];
  return { runs: runs.filter(({ lines }) => lines.length > 0), isShortest: isPlain || found !== undefined };
}

function rowsOf(runs: readonly Run[], placeOf: (index: number) => string): Row[] {
  const rows: Row[] = [];
  const at = { older: 0, newer: 0 };
  for (const [index, { type, lines }] of runs.entries()) {
    if (rows.length >= ROWS_MAX) return [...rows, { type: "gap", text: "further changes are not shown" }];
    const other = type === "equal" ? undefined : runs[type === "removed" ? index + 1 : index - 1];
    const partners = other?.type === "equal" ? [] : (other?.lines ?? []);
    const first = type === "removed" ? at.older : at.newer;
    const show = (from: number, to: number): void => {
      for (let line = from; line < to; line++) {
        rows.push({ type, place: placeOf(first + line), parts: partsOf(lines[line] as string, partners[line]) });
      }
    };
    const head = type !== "equal" ? RUN_ROWS_MAX : index === 0 ? 0 : CONTEXT;
    const tail = type !== "equal" || index === runs.length - 1 ? 0 : CONTEXT;
    const hidden = lines.length - head - tail;
    if (hidden > 1) {
      show(0, head);
      rows.push({ type: "gap", text: `${hidden} ${head > 0 ? "more " : ""}${type} lines` });
      show(lines.length - tail, lines.length);
    } else show(0, lines.length);
    if (type !== "added") at.older += lines.length;
    if (type !== "removed") at.newer += lines.length;
  }
  return rows;
}

function partsOf(line: string, partner: string | undefined): [before: string, changed: string, after: string] {
  const cut = (text: string, most: number): string =>
    visibleText(text.length > most ? `${text.slice(0, most)}…` : text);
  if (partner === undefined) return [cut(line, CHANGE_MAX), "", ""];
  const ends = equalEnds(line, partner);
  // The two halves of a surrogate pair stay together.
  const whole = (at: number, step: number): number => (/[\udc00-\udfff]/.test(line.charAt(at)) ? at + step : at);
  const [from, to] = [whole(ends.start, -1), whole(line.length - ends.end, 1)];
  const before = from > AROUND_MAX ? `…${line.slice(from - AROUND_MAX, from)}` : line.slice(0, from);
  return [visibleText(before), cut(line.slice(from, to), CHANGE_MAX), cut(line.slice(to), AROUND_MAX)];
}

function linesText(count: number): string {
  return count === 1 ? "1 line" : `${count} lines`;
}
