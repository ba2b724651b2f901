/** Converts the key ranges in etcd's requests to those of the store. */
import { EMPTY, prefixEndBytes, sameBytes } from "../../protocol/base/bytes.ts";
import { KEY_BYTES_MAX } from "../../protocol/base/limits.ts";
import { emptyKey, tooLarge } from "./errors.ts";
import type { KeyRange } from "./messages.ts";

/** `to` is exclusive; null if the range has no end. */
export interface Bounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | null;
}

/** The `range_end` of an unbounded range. */
const ENDLESS = Uint8Array.of(0);

/** @throws EtcdError if the key is empty or too long */
export function requireKey(key: Uint8Array): Uint8Array {
  if (key.length === 0) throw emptyKey();
  if (key.length > KEY_BYTES_MAX) throw tooLarge();
  return key;
}

export function isSingle({ range_end }: KeyRange): boolean {
  return range_end.length === 0;
}

/** @throws EtcdError if a key is empty or too long */
export function boundsOf(range: KeyRange): Bounds {
  const { key, range_end: end } = range;
  if (isSingle(range)) return only(requireKey(key));
  return { from: requireKey(fitted(key) ?? key), to: sameBytes(end, ENDLESS) ? null : fitted(end) };
}

/**
 * Shortens a bound that exceeds the key size limit to an equivalent one. Clients create such bounds by appending a byte
 * to a key.
 */
function fitted(bound: Uint8Array): Uint8Array | null {
  return bound.length > KEY_BYTES_MAX ? prefixEndBytes(bound.subarray(0, KEY_BYTES_MAX)) : bound;
}

export function only(key: Uint8Array): Bounds & { readonly to: Uint8Array } {
  const to = new Uint8Array(key.length + 1);
  to.set(key);
  return { from: key, to };
}

export function contains({ from, to }: Bounds, key: Uint8Array): boolean {
  return Buffer.compare(from, key) <= 0 && (to === null || Buffer.compare(key, to) < 0);
}

export function below(prefix: Uint8Array): Bounds {
  return { from: prefix, to: prefixEndBytes(prefix) };
}

export const ALL_KEYS: Bounds = { from: EMPTY, to: null };
