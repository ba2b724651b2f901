/**
 * Shows how a write changes a key (protocol section 11, "The difference"). Guarantees:
 * 1. The old value and the lines determine the new value. `wholeLines` does so without the old value.
 * 2. Untrusted text is quoted or follows a line number, and is escaped. So it cannot forge a line or hide a character.
 * 3. The time is linear in the size of the values, plus a bounded search.
 */
import { diffArrays } from "diff";
import { counted, quoted } from "../../client/base/text.ts";
import { hex, textOf, utf8 } from "../../protocol/base/bytes.ts";
import { changedPartRows, isConfusable, valueText } from "./value-words.ts";

/** A new value up to this size reads better whole than as rows. */
const SHORT_BYTES_MAX = 60;
/** Two single lines up to this size are shown one above the other. */
const INLINE_BYTES_MAX = 240;
/** A longer old value is shown by its size, unless it is compared line by line. */
const OLD_BYTES_MAX = 120;
/** Unchanged lines before and after a change. */
const CONTEXT_LINES = 3;
const EDITS_MAX = 500;
/** Bounds the product of edits and lines, which is the worst case of the search. */
const COMPARISONS_MAX = 20_000_000;
const PIECE_LENGTH_MAX = 120;
const PIECE = new RegExp(`[^,]{1,${PIECE_LENGTH_MAX}},?\n?|,\n?`, "gu");
/** Deeper indentation is escaped, because it could push text to the start of the next row. */
const INDENTATION = /^ {0,32}(?![ \p{M}]|$)/u;

/** A line, or a piece of a long one, with its line feed if it has one. */
interface Piece {
  readonly text: string;
  readonly line: number;
  readonly isWhole: boolean;
  readonly isLast: boolean;
}

/** How to write a value that is not text, such as a number, if it is shown on one line. */
export type Literals = Readonly<Partial<Record<"before" | "after", string | null | undefined>>>;

/**
 * Null means absent. It leaves out unchanged lines, so a comparison must guard `before`. The lines are safe to print.
 */
export function differenceLines(
  key: Uint8Array,
  before: Uint8Array | null,
  after: Uint8Array | null,
  literals: Literals = {},
): string[] {
  const whole = (): string[] => wholeLines(key, before, after, literals);
  if (before === null || after === null) return whole();
  const [older, newer] = [textOf(before), textOf(after)];
  if (older === null || newer === null) return whole();
  const isShort = after.length <= SHORT_BYTES_MAX && isOneLine(newer);
  if (isInline(before) && isInline(after)) {
    const part = changedPartRows(older, newer);
    if (isShort && part.length === 0) return whole();
    const [old, next] = [literals.before ?? valueText(before), literals.after ?? valueText(after)];
    return [`~ ${valueText(key)}`, `  - ${old}`, `  + ${next}`, ...part];
  }
  const rows = isShort ? null : changedRows(piecesOf(older), piecesOf(newer));
  return rows === null ? whole() : [`~ ${valueText(key)}: ${sizeOf(before)} -> ${sizeOf(after)}`, ...rows];
}

/** Leaves out nothing of the new value. `before` is undefined if it is unknown. */
export function wholeLines(
  key: Uint8Array,
  before: Uint8Array | null | undefined,
  after: Uint8Array | null,
  literals: Literals = {},
): string[] {
  const name = valueText(key);
  const old = before && (before.length <= OLD_BYTES_MAX ? (literals.before ?? valueText(before)) : sizeOf(before));
  if (after === null) return [`- ${name}${old === undefined ? "" : old === null ? " (absent)" : `, was ${old}`}`];
  const head = old === null ? `+ ${name} =` : `~ ${name}: ${old ?? "(unknown)"} ->`;
  const text = textOf(after);
  if (text === null || isOneLine(text)) return [`${head} ${literals.after ?? valueText(after)}`];
  const lines = piecesOf(text, { splits: false });
  return [`${head} ${sizeOf(after)}`, ...lines.flatMap((line) => rowsOf("+", line, `${lines.length}`.length))];
}

/** Whether a new value is always shown on one line, and never as numbered rows. */
export const isInline = (value: Uint8Array): boolean =>
  value.length <= INLINE_BYTES_MAX && !value.subarray(0, -1).includes(0x0a);

const sizeOf = (value: Uint8Array): string => `(${counted(value.length, "byte")})`;
const isOneLine = (text: string): boolean => !text.slice(0, -1).includes("\n");

/** Splits a long or only line after its commas, so that compact JSON has a piece for each item. */
function piecesOf(text: string, { splits = true } = {}): Piece[] {
  const lines = text.match(/[^\n]*\n|[^\n]+/g) ?? [];
  return lines.flatMap((line, at) => {
    const pieces = (splits && (lines.length === 1 || line.length > PIECE_LENGTH_MAX) && line.match(PIECE)) || [line];
    const last = at === lines.length - 1 ? pieces.length - 1 : -1;
    return pieces.map((piece, index) => ({
      text: piece,
      line: at + 1,
      isWhole: pieces.length === 1,
      isLast: index === last,
    }));
  });
}

/** Null if too much differs. */
function changedRows(older: readonly Piece[], newer: readonly Piece[]): string[] | null {
  const maxEditLength = Math.min(EDITS_MAX, Math.floor(COMPARISONS_MAX / (older.length + newer.length)));
  const textsOf = (pieces: readonly Piece[]): string[] => pieces.map(({ text }) => text);
  const runs = diffArrays(textsOf(older), textsOf(newer), { maxEditLength });
  if (runs === undefined) return null;
  const width = `${Math.max(older.at(-1)?.line ?? 0, newer.at(-1)?.line ?? 0)}`.length;
  const passed = { older: 0, newer: 0 };
  return runs.flatMap(({ added, removed, count }, at) => {
    const [pieces, first] = removed ? [older, passed.older] : [newer, passed.newer];
    if (!added) passed.older += count;
    if (!removed) passed.newer += count;
    const rows = (from: number, to: number): string[] =>
      pieces
        .slice(first + from, first + to)
        .flatMap((piece) => rowsOf(added ? "+" : removed ? "-" : " ", piece, width));
    const [head, tail] = [at === 0 ? 0 : CONTEXT_LINES, at === runs.length - 1 ? 0 : CONTEXT_LINES];
    const omitted = count - head - tail;
    if (added && count === 1 && runs[at - 1]?.removed && runs[at - 1]?.count === 1)
      return [...rows(0, 1), ...changedPartRows(older[passed.older - 1]?.text ?? "", newer[first]?.text ?? "")];
    if (added || removed || omitted < 2) return rows(0, count);
    const isSplit = pieces.slice(first + head, first + count - tail).some(({ isWhole }) => !isWhole);
    return [
      ...rows(0, head),
      `    (${omitted} unchanged ${isSplit ? "pieces" : "lines"})`,
      ...rows(count - tail, count),
    ];
  });
}

/** A changed line is also shown in hex if other letters could look the same. */
function rowsOf(sign: "+" | "-" | " ", { text, line, isLast }: Piece, width: number): string[] {
  const isEnded = text.endsWith("\n");
  const content = isEnded ? text.slice(0, -1) : text;
  return [
    `  ${sign} ${`${line}`.padStart(width)}: ${escaped(content)}${isEnded || isLast ? "" : " \\"}`,
    ...(sign !== " " && isConfusable(content) ? [`    (hex ${hex(utf8(content))})`] : []),
    ...(isLast && !isEnded ? ["    (no final newline)"] : []),
  ];
}

/** As `quoted`, but quotes and indentation stay, and a trailing space is escaped. */
function escaped(line: string): string {
  const [indentation = ""] = INDENTATION.exec(line) ?? [];
  const rest = line.slice(indentation.length).replace(/[^"\t]+/g, (part) => quoted(part).slice(1, -1));
  return indentation + rest.replaceAll("\t", "\\t").replace(/ $/, "\\u{20}");
}
