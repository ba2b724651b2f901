/**
 * Ranges of keys, and a test whether all keys of a range begin with certain prefixes (protocol section 2, "Rights"). Keys are
 * latin1 strings with one character per byte, sorted by bytes.
 */
import { prefixEnd } from "../base/bytes.ts";

/** The keys with from <= key < to. If `to` is null, the range has no end. The range is empty if `to` is not above `from`. */
export interface KeyRange {
  readonly from: string;
  readonly to: string | null;
}

/** The range that holds all keys. */
export const EVERY_KEY: KeyRange = { from: "", to: null };

/** Returns the range with only this key. It ends at the key followed by a zero byte, which is the next possible key. */
export function rangeOfKey(key: string): KeyRange {
  return { from: key, to: `${key}\0` };
}

/** Sorts the prefixes, and removes each one that begins with another prefix. So each set of prefixes has only one canonical form. */
export function canonicalPrefixes(prefixes: readonly string[]): string[] {
  const canonical: string[] = [];
  for (const prefix of [...prefixes].sort()) {
    const last = canonical.at(-1);
    if (last === undefined || !prefix.startsWith(last)) canonical.push(prefix);
  }
  return canonical;
}

export function areCanonical(prefixes: readonly string[]): boolean {
  const canonical = canonicalPrefixes(prefixes);
  return canonical.length === prefixes.length && canonical.every((prefix, index) => prefix === prefixes[index]);
}

/**
 * Returns true if every key of the range begins with one of `prefixes`, which must have the form that `canonicalPrefixes` returns.
 * Different keys may begin with different prefixes: the result is true for the prefixes "a" and "b" and the range from "a" up to, but not
 * including, "c". The result is always true for an empty range.
 */
export function covers(prefixes: readonly string[], { from, to }: KeyRange): boolean {
  let at = from;
  if (to !== null && at >= to) return true;
  for (const prefix of prefixes) {
    if (prefix > at) return false;
    const end = prefixEnd(prefix);
    if (end === null) return true;
    if (end <= at) continue;
    at = end;
    if (to !== null && at >= to) return true;
  }
  return false;
}
