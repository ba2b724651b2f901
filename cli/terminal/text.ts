/** Bytes, sizes, durations and tables as text that is safe for a terminal. */
import { hex, textOf } from "../../protocol/base/bytes.ts";
import { escaped, hexByte, NAMED, printableWith } from "../../protocol/base/printable.ts";

export { counted, formatBytes, timeText } from "../../client/base/text.ts";
export { escaped, printable, printableText } from "../../protocol/base/printable.ts";

/** Like `printableText`, but keeps line ends, tabs and backslashes, so JSON stays valid. */
export function terminalText(text: string): string {
  return text.replace(
    /\r(?!\n)|[^\P{Cc}\r\n\t]|[\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu,
    (character) => {
      const code = character.codePointAt(0) ?? 0;
      return NAMED[character] ?? (code < 0x20 ? `\\x${hexByte(code)}` : escapedUnits(character));
    },
  );
}

/** Writes each UTF-16 unit as `\uXXXX`, which JSON and YAML read. */
export function escapedUnits(text: string): string {
  return text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** Joins a message into one line, so that untrusted text in it cannot start a line. */
export function oneLine(message: string): string {
  const lines = message.split("\n").map((line) => line.trim());
  return withoutGaps(
    terminalText(
      lines
        .filter((line) => line !== "")
        .join(" ")
        .replaceAll("\t", " "),
    ),
  );
}

export function terminalBytes(bytes: Uint8Array): string {
  return printableWith(terminalText, bytes);
}

/** Spaces with only invisible characters between them, and the other characters that are drawn as blanks. */
const BLANKS =
  / [ \p{M}\p{Cf}\p{DI}]* |(?! )[\p{Zs}\u115f\u1160\u2800\u303f\u3164\uffa0\ufffc\u{13441}\u{13442}\u{1d159}]/gu;

/** Escapes anything that could look like the gap between two columns. */
export function withoutGaps(text: string): string {
  return text.replace(BLANKS, (blanks) => blanks.replace(/./gsu, escaped));
}

/** Null unless the text is padded base64 (RFC 4648). */
export function base64Bytes(text: string): Uint8Array | null {
  const decoded = Buffer.from(text, "base64");
  return decoded.toString("base64") === text ? decoded : null;
}

/** The prefix of a grant, with `text` if it is UTF-8. */
export function prefixJson(prefix: Uint8Array): { text?: string; hex: string } {
  const text = textOf(prefix);
  return { ...(text === null ? {} : { text }), hex: hex(prefix) };
}

export function tableText(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [header, ...rows.map((row) => row.map(withoutGaps))];
  // `Math.max(...)` would overflow the stack for a large table.
  const widths = header.map((_, column) =>
    lines.reduce((width, line) => Math.max(width, [...(line[column] ?? "")].length), 0),
  );
  const draw = (line: readonly string[]): string =>
    line
      .map((cell, column) => cell + " ".repeat((widths[column] ?? 0) - [...cell].length))
      .join("  ")
      .trimEnd();
  return `${lines.map(draw).join("\n")}\n`;
}

/** For example `850 ms`, `12.3 s`, `2 min 05 s`, `1 h 02 min`. */
export function formatDurationMs(durationMs: number): string {
  if (durationMs < 1_000) return `${Math.round(durationMs)} ms`;
  if (durationMs < 99_950) return `${(durationMs / 1_000).toFixed(1)} s`;
  const seconds = Math.round(durationMs / 1_000);
  const two = (value: number): string => String(value).padStart(2, "0");
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${two(seconds % 60)} s`;
  return `${Math.floor(seconds / 3_600)} h ${two(Math.floor((seconds % 3_600) / 60))} min`;
}
