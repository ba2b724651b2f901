/**
 * Converts bytes and tables to text. Text from `printable` stays on one line and cannot move the cursor, and different bytes give different
 * texts. The JSON form of bytes contains every byte.
 */
import { textOf } from "../../protocol/base/bytes.ts";

/** Returns bytes as UTF-8 text, with control characters and the backslash escaped. Bytes that are not UTF-8 become `\xNN`. */
export function printable(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text !== null) return printableText(text);
  let shown = "";
  for (const byte of bytes) shown += byte < 0x80 ? printableText(String.fromCharCode(byte)) : `\\x${hexByte(byte)}`;
  return shown;
}

const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t", "\\": "\\\\" };

/** Escapes characters that could break a line or control a terminal: control characters, separators and direction marks. */
export function printableText(text: string): string {
  return text.replace(/[\\\p{Cc}\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, (character) => {
    const code = character.codePointAt(0) ?? 0;
    return NAMED[character] ?? (code < 0x80 ? `\\x${hexByte(code)}` : `\\u{${code.toString(16)}}`);
  });
}

/** Prepares text of several lines for a terminal. Only characters that could control the terminal are escaped, and JSON stays valid. */
export function terminalText(text: string): string {
  return text.replace(
    /\r(?!\n)|[^\P{Cc}\r\n\t]|[\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu,
    (character) => {
      const code = character.codePointAt(0) ?? 0;
      return NAMED[character] ?? (code < 0x20 ? `\\x${hexByte(code)}` : `\\u${code.toString(16).padStart(4, "0")}`);
    },
  );
}

/** Converts the bytes of a value to text that cannot control the terminal, like `terminalText`. */
export function terminalBytes(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text !== null) return terminalText(text);
  let shown = "";
  for (const byte of bytes) shown += byte < 0x80 ? terminalText(String.fromCharCode(byte)) : `\\x${hexByte(byte)}`;
  return shown;
}

function hexByte(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

/** Decodes base64. Returns null if the text is not valid base64 with padding (RFC 4648). */
export function base64Bytes(text: string): Uint8Array | null {
  const decoded = Buffer.from(text, "base64");
  return decoded.toString("base64") === text ? decoded : null;
}

/** Returns a table with a header. Columns are as wide as their widest cell and two spaces apart. Each line ends with a newline. */
export function tableText(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [header, ...rows];
  // The table may have more rows than a function can have arguments, so this does not use Math.max(...).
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
