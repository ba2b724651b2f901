/** Warns of a rule's or grant's prefix that looks like a glob. It is not refused, because keys may contain a star. */
import { bytesOf, latin1, utf8 } from "../../protocol/base/bytes.ts";
import type { Key } from "./kv-types.ts";
import { quotedBytes } from "./text.ts";
import { emitWarning } from "./warning.ts";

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

/** A prefix that is given as bytes is taken to be meant literally. */
export function warnOfStars(...lists: readonly (readonly Key[] | undefined)[]): void {
  const texts = lists.flat().filter((prefix) => typeof prefix === "string");
  const warning = starWarning(texts.map((text) => latin1(utf8(text))));
  if (warning !== null) emitWarning(warning);
}
