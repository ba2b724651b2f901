/** Bytes, sizes and tables as text that is safe for a terminal. */
import { hex, textOf } from "../../protocol/base/bytes.ts";

export { timeText } from "../../client/base/text.ts";

/**
 * One line that cannot move the cursor; different bytes give different texts. Bytes that are not UTF-8 become `\xNN`.
 */
export function printable(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text !== null) return printableText(text);
  let shown = "";
  for (const byte of bytes) shown += byte < 0x80 ? printableText(String.fromCharCode(byte)) : `\\x${hexByte(byte)}`;
  return shown;
}

const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t", "\\": "\\\\" };

/** Escapes the backslash, control characters, line separators and direction marks. */
export function printableText(text: string): string {
  return text.replace(/[\\\p{Cc}\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, (character) => {
    const code = character.codePointAt(0) ?? 0;
    return NAMED[character] ?? (code < 0x80 ? `\\x${hexByte(code)}` : `\\u{${code.toString(16)}}`);
  });
}

/** Like `printableText`, but keeps line ends, tabs and backslashes, so JSON stays valid. */
export function terminalText(text: string): string {
  return text.replace(
    /\r(?!\n)|[^\P{Cc}\r\n\t]|[\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu,
    (character) => {
      const code = character.codePointAt(0) ?? 0;
      return NAMED[character] ?? (code < 0x20 ? `\\x${hexByte(code)}` : `\\u${code.toString(16).padStart(4, "0")}`);
    },
  );
}

export function terminalBytes(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text !== null) return terminalText(text);
  let shown = "";
  for (const byte of bytes) shown += byte < 0x80 ? terminalText(String.fromCharCode(byte)) : `\\x${hexByte(byte)}`;
  return shown;
}

const CONTINUED = "  | ";

/**
 * Breaks each line that has quoted text before the terminal would, and marks the rows that continue it. Otherwise the author of
 * that text could choose how a row begins. A character beyond ASCII counts as two columns, the most that it can take.
 */
export function folded(text: string, { isTTY, columns }: { isTTY?: boolean; columns?: number }): string {
  if (!isTTY || !columns) return text;
  const fold = (line: string): string => {
    const rows: string[] = [];
    let row: string[] = [];
    let width = 0;
    for (const character of line) {
      const needed = character < "\x80" ? 1 : 2;
      if (width + needed > columns) {
        rows.push(row.join(""));
        row = [CONTINUED];
        width = CONTINUED.length;
      }
      row.push(character);
      width += needed;
    }
    return [...rows, row.join("")].join("\n");
  };
  return text
    .split("\n")
    .map((line) => (line.includes('"') ? fold(line) : line))
    .join("\n");
}

function hexByte(byte: number): string {
  return byte.toString(16).padStart(2, "0");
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
  const lines = [header, ...rows];
  // Not Math.max(...): a table may have more rows than a call may have arguments.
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

const UNITS = ["KiB", "MiB", "GiB", "TiB"] as const;

/** For example `512 B` or `28.0 MiB`. */
export function formatBytes(bytes: number): string {
  if (bytes < 1024) return `${Math.round(bytes)} B`;
  let value = bytes / 1024;
  let unit = 0;
  for (; value >= 1023.95 && unit < UNITS.length - 1; unit++) value /= 1024;
  return `${value.toFixed(1)} ${UNITS[unit]}`;
}
