/** Converts the arguments that the entrance has admitted (entrance.ts) for commands. */
import { fromHex, latin1, prefixEnd } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import { textBytes } from "./codecs.ts";
import type { Bounds, ExpiryOptions, Key, PutOptions } from "./kv-types.ts";
import type { LeaseId } from "./lease.ts";

export function keyOf(key: Key): Uint8Array {
  const bytes = boundOf(key);
  if (bytes.length === 0) throw new QuorateError("KEY_EMPTY", "the key is empty; a key must be 1 byte to 4 KiB");
  return bytes;
}

/** Unlike a key, the bound of a range may be empty. */
export function boundOf(key: Key): Uint8Array {
  return keyBytesOf(typeof key === "string" ? textBytes(key, "the key") : key);
}

/** The keys that satisfy all bounds. */
export function intersectionOf({ prefix = "", from = "", to }: Bounds): KeyRange {
  const [start, first] = [latin1(boundOf(prefix)), latin1(boundOf(from))];
  const [end, limit] = [prefixEnd(start), to === undefined ? null : latin1(boundOf(to))];
  const [startsLater, endsEarlier] = [first > start, end === null || (limit !== null && limit < end)];
  return { from: startsLater ? first : start, to: endsEarlier ? limit : end };
}

/** Checks the length of a complete key, with the prefix of its namespace. */
export function keyBytesOf(bytes: Uint8Array): Uint8Array {
  if (bytes.length > KEY_BYTES_MAX) {
    const message = `the key is ${bytes.length} bytes long; the maximum is ${KEY_BYTES_MAX}`;
    throw new QuorateError("KEY_TOO_LARGE", message, { bytes: bytes.length, max: KEY_BYTES_MAX });
  }
  return bytes;
}

/** Checks the length of an encoded value. */
export function valueBytes(bytes: Uint8Array): Uint8Array {
  if (bytes.length > VALUE_BYTES_MAX) {
    const message = `the value is ${bytes.length} bytes long; the maximum is ${VALUE_BYTES_MAX}`;
    throw new QuorateError("VALUE_TOO_LARGE", message, { bytes: bytes.length, max: VALUE_BYTES_MAX });
  }
  return bytes;
}

/** Infinity and undefined mean no deadline. */
export function deadlineOf(deadlineMs: number | undefined): number | undefined {
  if (deadlineMs === undefined || deadlineMs === Number.POSITIVE_INFINITY) return undefined;
  // In a request, 0 means no deadline.
  return Math.floor(deadlineMs) || 1;
}

/** Returns the required revision, 0 if the key must be absent, or null for no condition. */
export function conditionOf({
  ifRevision,
  ifAbsent,
}: Pick<PutOptions, "ifRevision"> & { readonly ifAbsent?: boolean | undefined }): number | null {
  if (ifAbsent && ifRevision) throw new QuorateError("INVALID_ARGUMENT", "specify either ifRevision or ifAbsent");
  return ifAbsent ? 0 : ifRevision === undefined ? null : Number(ifRevision);
}

/** 0 means the newest revision. */
export function readRevisionOf(revision: bigint | undefined): number {
  return Number(revision ?? 0);
}

export function leaseIdOf(lease: LeaseId | { readonly id: LeaseId }): Uint8Array {
  return fromHex(typeof lease === "string" ? lease : lease.id);
}

/** Whether a write is an ordinary one, which makes the key permanent. */
export function isPermanent({ ttl, lease, keepTtl = false }: ExpiryOptions): boolean {
  return ttl === undefined && lease === undefined && keepTtl === false;
}

/** A key that is read and written again keeps its TTL or lease, unless the write says otherwise. */
export function keptByDefault(expiry: ExpiryOptions): ExpiryOptions {
  return (expiry.ttl ?? expiry.lease ?? expiry.keepTtl) === undefined ? { keepTtl: true } : expiry;
}

/**
 * Decodes a continuation. The next page begins at `key` if `at` is set, otherwise after it; in reverse, always below
 * it.
 */
export function continuationKey(continuation: string): { readonly key: Uint8Array; readonly at: boolean } {
  try {
    const at = continuation.startsWith(AT);
    const key = fromHex(at ? continuation.slice(AT.length) : continuation);
    if (key.length > 0 && key.length <= KEY_BYTES_MAX) return { key, at };
  } catch (cause) {
    throw new QuorateError("INVALID_ARGUMENT", "the continuation was not returned by a previous page", {}, cause);
  }
  throw new QuorateError("INVALID_ARGUMENT", "the continuation was not returned by a previous page");
}

/** Marks a continuation that holds the first key of the next page, not the last key of the previous one. */
export const AT = "=";

const display = new TextDecoder("utf-8", { ignoreBOM: true });

/** Decodes a key for display: bytes that are not UTF-8 become U+FFFD. */
export function textOfKey(bytes: Uint8Array): string {
  return display.decode(bytes);
}
