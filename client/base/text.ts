/** Formats untrusted text, times and settings for display. */
import { bytesOf, hex, textOf } from "../../protocol/base/bytes.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";

/**
 * Characters to escape: invisible ones, symbols drawn as blanks, and spaces that repeat (they could fake a new line) or
 * precede a combining mark.
 */
const HIDDEN =
  /["\\\p{C}\p{Default_Ignorable_Code_Point}\u2800\u303f\ufffc\u{13441}\u{13442}\u{1d159}]|(?! )\p{Z}| (?=[ \p{M}])|(?<= ) /gu;

/**
 * Quotes text on a single line. Runs of spaces, and all characters that are invisible or could end the quotes, are
 * escaped.
 */
export function quoted(text: string): string {
  const escaped = (character: string): string =>
    '"\\'.includes(character) ? `\\${character}` : `\\u{${character.codePointAt(0)?.toString(16)}}`;
  return `"${text.replace(HIDDEN, escaped)}"`;
}

/** Quotes bytes as text. Non-ASCII text is also shown in hex, because different letters can look the same. */
export function quotedBytes(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text === null) return `hex ${hex(bytes)}`;
  return bytes.every((byte) => byte < 0x80) ? quoted(text) : `${quoted(text)} (hex ${hex(bytes)})`;
}

/** ISO 8601, or the number itself if it is too large for a `Date`. */
export function timeText(ms: number): string {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? `${ms}` : date.toISOString();
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

export function encryptionText(required: boolean): string {
  return required ? "clients must encrypt their connections" : "clients need not encrypt their connections";
}

export function historyText({ seconds, changes, bytes }: Retention): string {
  return `keep at most ${seconds} seconds of history, ${changes} changes, ${bytes} bytes`;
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

/** `prefixes` are in Latin-1. Null if none ends with a star. */
export function starWarning(prefixes: readonly string[]): string | null {
  const [first, ...others] = new Set(prefixes.filter((prefix) => prefix.endsWith("*")));
  if (first === undefined) return null;
  let end = first.length;
  while (first[end - 1] === "*") end--;
  const more = others.length > 0 ? ` (and of ${others.length} more)` : "";
  const todo = `a prefix covers every key that begins with it, so you probably mean ${quotedBytes(bytesOf(first.slice(0, end)))}`;
  return `the * at the end of the prefix ${quotedBytes(bytesOf(first))}${more} is an ordinary character, not a wildcard; ${todo}`;
}
