/**
 * Formats keys and rights for refusal messages. Replicas must agree on these texts, so nothing here may depend on the
 * Unicode version of the runtime.
 */
import { bytesOf, prefixEnd, shortTextOf } from "../base/bytes.ts";
import { isOneKey, type KeyRange } from "./key-ranges.ts";

/** Two keys, two names and the advice must fit into a message of 512 characters. */
const SHOWN_LENGTH_MAX = 100;
const ESCAPED_IN_TEXT = /[^ -~\u00a1-\u1fff\u2070-\uffff]|["\\]/g;
const ESCAPED_IN_BYTES = /[^ -~]|["\\]/g;
/** Matches the longest prefix that does not split an escape or surrogate pair. */
const WHOLE_CHARACTERS = /^(?:[^\\\ud800-\udbff]|[\ud800-\udbff].|\\(?:["\\]|x..|u....))*/;

/** Quotes a key on one line, truncating a long one. Any client can cause many refusals, so this must be fast. */
export function keyText(key: string): string {
  const text = shortTextOf(bytesOf(key));
  const start = (text ?? key).slice(0, SHOWN_LENGTH_MAX + 1);
  const shown = start.replace(text === null ? ESCAPED_IN_BYTES : ESCAPED_IN_TEXT, escapeOf);
  if (shown.length <= SHOWN_LENGTH_MAX) return `"${shown}"`;
  return `"${WHOLE_CHARACTERS.exec(shown.slice(0, SHOWN_LENGTH_MAX))?.[0]}"...`;
}

function escapeOf(character: string): string {
  if ('"\\'.includes(character)) return `\\${character}`;
  const code = character.charCodeAt(0).toString(16);
  return code.length > 2 ? `\\u${code.padStart(4, "0")}` : `\\x${code.padStart(2, "0")}`;
}

/** Reverses the escapes of `keyText`. */
export function unescapeKey(text: string): string {
  return text.replace(
    /\\(?:x(..)|u(....)|(.))/g,
    (_, byte?: string, unit?: string, plain?: string) =>
      plain ?? String.fromCharCode(Number.parseInt(byte ?? unit ?? "", 16)),
  );
}

export interface MissingRight extends KeyRange {
  readonly right: "read" | "write";
}

export function rangeText({ from, to }: KeyRange, quote = keyText): string {
  if (isOneKey({ from, to })) return quote(from);
  if (to === prefixEnd(from)) return from === "" ? "all keys" : `all keys under ${quote(from)}`;
  return `all keys from ${quote(from)}${to === null ? "" : ` to ${quote(to)}`}`;
}
