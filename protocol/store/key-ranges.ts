/**
 * Ranges of keys, and whether prefixes cover them (protocol section 2, "Rights"). Keys are latin1 strings, sorted
 * bytewise.
 */

import { countBefore } from "../base/binary-search.ts";
import { bytesOf, prefixEnd } from "../base/bytes.ts";
import { recall } from "../base/memo.ts";

/**
 * The keys with from <= key < to. If `to` is null, the range has no end. The range is empty if `to` is not above
 * `from`.
 */
export interface KeyRange {
  readonly from: string;
  readonly to: string | null;
}

/** The range of all keys. */
export const EVERY_KEY: KeyRange = { from: "", to: null };

/** Returns the range with only this key. It ends at the key followed by a zero byte, which is the next possible key. */
export function rangeOfKey(key: string): KeyRange {
  return { from: key, to: `${key}\0` };
}

export function isOneKey({ from, to }: KeyRange): boolean {
  return to === `${from}\0`;
}

export function rangeOfPrefix(prefix: string): KeyRange {
  return { from: prefix, to: prefixEnd(prefix) };
}

export function wireRangeOf({ from, to }: KeyRange): { from: Uint8Array; to: Uint8Array | null } {
  return { from: bytesOf(from), to: to === null ? null : bytesOf(to) };
}

/** The key up to and including its first delimiter after `prefixBytes`; null if there is none. */
export function folderOf(key: string, delimiter: string, prefixBytes: number): string | null {
  const at = key.indexOf(delimiter, prefixBytes);
  return at < 0 ? null : key.slice(0, at + delimiter.length);
}

export function overlaps(a: KeyRange, b: KeyRange): boolean {
  return [a, b].every(({ to }) => to === null || (a.from < to && b.from < to));
}

/** Normalizes ranges: the result is sorted, and has no empty, overlapping or adjacent ranges. */
export function joinedRanges(ranges: readonly KeyRange[]): KeyRange[] {
  const joined: KeyRange[] = [];
  for (const { from, to } of ranges.toSorted((a, b) => (a.from < b.from ? -1 : 1))) {
    if (to !== null && to <= from) continue;
    const last = joined.at(-1);
    if (last === undefined || (last.to !== null && last.to < from)) joined.push({ from, to });
    else if (last.to !== null && (to === null || to > last.to)) joined[joined.length - 1] = { from: last.from, to };
  }
  return joined;
}

/** Sorts the prefixes, and drops those that another prefix covers. */
export function canonicalPrefixes(prefixes: readonly string[]): string[] {
  const canonical: string[] = [];
  for (const prefix of prefixes.toSorted()) {
    const last = canonical.at(-1);
    if (last === undefined || !prefix.startsWith(last)) canonical.push(prefix);
  }
  return canonical;
}

/** The canonical prefix that matches the key, or null. */
export function prefixOf(prefixes: readonly string[], key: string): string | null {
  const count = countBefore(prefixes, (prefix) => prefix <= key);
  const candidate = count === 0 ? null : (prefixes[count - 1] as string);
  return candidate !== null && key.startsWith(candidate) ? candidate : null;
}

/** Whether the canonical prefixes cover any key under `prefix`. */
export function overlapsPrefix(prefixes: readonly string[], prefix: string): boolean {
  if (prefixOf(prefixes, prefix) !== null) return true;
  return prefixes[countBefore(prefixes, (each) => each < prefix)]?.startsWith(prefix) ?? false;
}

/** The canonical prefixes of the keys that both canonical lists cover. */
export function commonPrefixes(a: readonly string[], b: readonly string[]): string[] {
  const within = (inner: readonly string[], outer: readonly string[]): string[] =>
    inner.filter((prefix) => prefixOf(outer, prefix) !== null);
  return canonicalPrefixes([...within(a, b), ...within(b, a)]);
}

export function areCanonical(prefixes: readonly string[]): boolean {
  const canonical = canonicalPrefixes(prefixes);
  return canonical.length === prefixes.length && canonical.every((prefix, index) => prefix === prefixes[index]);
}

/** One request can name 100,000s of ranges, so a check must not walk the prefixes. */
const coveredBy = new WeakMap<readonly string[], readonly KeyRange[]>();

const joinPrefixes = (prefixes: readonly string[]): readonly KeyRange[] => joinedRanges(prefixes.map(rangeOfPrefix));

/** The last of the joined ranges that begins at or below the key. */
function rangeAtOrBelow(prefixes: readonly string[], key: string): KeyRange | undefined {
  const ranges = recall(coveredBy, prefixes, joinPrefixes);
  const count = countBefore(ranges, ({ from }) => from <= key);
  return count === 0 ? undefined : ranges[count - 1];
}

/**
 * Whether every key in the range begins with one of the `prefixes`, which must never change. Prefixes combine: "a" and
 * "b" cover ["a", "c"). An empty range is always covered.
 */
export function covers(prefixes: readonly string[], { from, to }: KeyRange): boolean {
  if (prefixes[0] === "" || (to !== null && from >= to)) return true;
  const end = rangeAtOrBelow(prefixes, from)?.to;
  return end !== undefined && (end === null || (to !== null && to <= end));
}

/** Like `covers`, for one key. */
export function coversKey(prefixes: readonly string[], key: string): boolean {
  const end = rangeAtOrBelow(prefixes, key)?.to;
  return end !== undefined && (end === null || key < end);
}
