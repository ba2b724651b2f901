/** Text from other parties, times and settings, as people read them. */
import { hex, textOf } from "../../protocol/base/bytes.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";

const HIDDEN = /["\\\p{C}\p{Default_Ignorable_Code_Point}]|(?! )\p{Z}/gu;

/** In quotes and on one line. Every character that is invisible, or could end the quotes, is escaped. */
export function quoted(text: string): string {
  const escaped = (character: string): string =>
    '"\\'.includes(character) ? `\\${character}` : `\\u{${character.codePointAt(0)?.toString(16)}}`;
  return `"${text.replace(HIDDEN, escaped)}"`;
}

/** Beyond ASCII, different letters can look the same, so the bytes are shown too. */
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

export function encryptionText(required: boolean): string {
  return required ? "clients must encrypt their connections" : "clients need not encrypt their connections";
}

export function historyText({ seconds, changes, bytes }: Retention): string {
  return `keep at most ${seconds} seconds of history, ${changes} changes, ${bytes} bytes`;
}
