/**
 * Checks the arguments of callers before anything is sent. So a caller who gives a wrong argument gets an error with a code. If the client
 * sent a request with a wrong argument, the replicas would close the client's connections.
 */
import { fromHex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { type Codec, textBytes } from "./codecs.ts";
import type { Key } from "./kv-types.ts";
import type { LeaseId } from "./lease.ts";

/** @throws QuorateError KEY_EMPTY, KEY_TOO_LARGE, INVALID_ARGUMENT */
export function keyOf(key: Key): Uint8Array {
  const bytes = boundOf(key);
  if (bytes.length === 0) throw new QuorateError("KEY_EMPTY", "the key is empty; a key has 1 byte to 4 KiB");
  return bytes;
}

/** Returns the bytes of a bound of a range. Unlike a key, a bound may be empty. @throws QuorateError KEY_TOO_LARGE, INVALID_ARGUMENT */
export function boundOf(key: Key): Uint8Array {
  if (typeof key !== "string" && !(key instanceof Uint8Array)) {
    throw new QuorateError("INVALID_ARGUMENT", `a key is a string or a Uint8Array, not ${typeof key}`);
  }
  return keyBytesOf(typeof key === "string" ? textBytes(key, "the key") : key);
}

/**
 * Checks the length of a complete key, which includes the prefix of the namespace, and returns the key.
 * @throws QuorateError KEY_TOO_LARGE
 */
export function keyBytesOf(bytes: Uint8Array): Uint8Array {
  if (bytes.length > KEY_BYTES_MAX) {
    const message = `the key has ${bytes.length} bytes; at most ${KEY_BYTES_MAX} are possible`;
    throw new QuorateError("KEY_TOO_LARGE", message, { bytes: bytes.length, max: KEY_BYTES_MAX });
  }
  return bytes;
}

/** @throws QuorateError VALUE_TOO_LARGE, and what the codec throws */
export function valueBytes<T>(codec: Codec<T>, value: T): Uint8Array {
  const bytes = codec.encode(value);
  if (bytes.length > VALUE_BYTES_MAX) {
    const message = `the value has ${bytes.length} bytes; at most ${VALUE_BYTES_MAX} are possible`;
    throw new QuorateError("VALUE_TOO_LARGE", message, { bytes: bytes.length, max: VALUE_BYTES_MAX });
  }
  return bytes;
}

/**
 * Checks and returns a time-out in milliseconds. Infinity means no time-out. With 0 or less the call times out immediately.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function timeoutOf(timeoutMs: number): number {
  if (typeof timeoutMs === "number" && !Number.isNaN(timeoutMs)) return timeoutMs;
  throw new QuorateError("INVALID_ARGUMENT", `timeoutMs is a number of milliseconds, not ${JSON.stringify(timeoutMs)}`);
}

/**
 * Converts a deadline to the form that requests contain. Infinity and undefined mean that there is no deadline.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function deadlineOf(deadlineMs: number | undefined): number | undefined {
  if (deadlineMs === undefined || deadlineMs === Number.POSITIVE_INFINITY) return undefined;
  if (Number.isSafeInteger(Math.floor(deadlineMs))) return Math.floor(deadlineMs);
  const example = "such as Date.now() + 5_000";
  throw new QuorateError("INVALID_ARGUMENT", `deadlineMs is a time in milliseconds, ${example}, not ${deadlineMs}`);
}

/** Checks and returns a number of entries. Infinity means all entries. @throws QuorateError INVALID_ARGUMENT */
export function countOf(count: number, name: string): number {
  if (count === Number.POSITIVE_INFINITY || (Number.isSafeInteger(count) && count >= 0)) return count;
  throw new QuorateError("INVALID_ARGUMENT", `${name} must be an integer from 0, not ${JSON.stringify(count)}`);
}

/**
 * Converts a condition to the form that commands contain: a revision, 0 for "absent", or null for no condition.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function conditionOf(options: {
  readonly ifRevision?: bigint | undefined;
  readonly ifAbsent?: true | undefined;
}): number | null {
  const { ifRevision, ifAbsent } = options;
  if (ifRevision === undefined) return ifAbsent ? 0 : null;
  if (ifAbsent) throw new QuorateError("INVALID_ARGUMENT", "give either ifRevision or ifAbsent");
  return numberOf(ifRevision);
}

/** Converts a revision or a version to the form that commands contain. @throws QuorateError INVALID_ARGUMENT */
export function numberOf(revision: bigint): number {
  if (typeof revision === "bigint" && revision >= 0n && revision <= BigInt(Number.MAX_SAFE_INTEGER)) {
    return Number(revision);
  }
  throw new QuorateError("INVALID_ARGUMENT", "a revision is a bigint from 0n, such as 17n");
}

/** Converts the revision of a read to the form that commands contain: 0 means the newest revision. @throws QuorateError INVALID_ARGUMENT */
export function readRevisionOf(revision: bigint | undefined): number {
  if (revision === undefined) return 0;
  if (revision === 0n) throw new QuorateError("INVALID_ARGUMENT", "the first revision that can be read is 1n");
  return numberOf(revision);
}

const LEASE_ID = /^[0-9a-f]{16}$/;

/** Converts the id of a lease to the bytes that commands contain. @throws QuorateError INVALID_ARGUMENT */
export function leaseIdOf(lease: LeaseId | { readonly id: LeaseId }): Uint8Array {
  const id = typeof lease === "string" ? lease : lease?.id;
  if (typeof id === "string" && LEASE_ID.test(id)) return fromHex(id);
  throw new QuorateError("INVALID_ARGUMENT", "a lease is what kv.lease() returned, or its id of 16 hexadecimal digits");
}

/**
 * Reads the `continuation` of a page. Returns a key, and whether the next page begins at this key or after it. In reverse order the next
 * page always begins below the key.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function continuationKey(continuation: string): { readonly key: Uint8Array; readonly at: boolean } {
  try {
    const at = continuation.startsWith(AT);
    const key = fromHex(at ? continuation.slice(AT.length) : continuation);
    if (key.length > 0 && key.length <= KEY_BYTES_MAX) return { key, at };
  } catch (cause) {
    throw new QuorateError("INVALID_ARGUMENT", "the continuation is not one that a page returned", {}, cause);
  }
  throw new QuorateError("INVALID_ARGUMENT", "the continuation is not one that a page returned");
}

/**
 * A *continuation* is the text with which a caller asks for the next page. If it begins with this character, it contains the first key of
 * the next page. Otherwise it contains the last key of the previous page.
 */
export const AT = "=";

const display = new TextDecoder("utf-8", { ignoreBOM: true });

/** Converts a key to text for display. Bytes that are not UTF-8 become U+FFFD. */
export function textOfKey(bytes: Uint8Array): string {
  return display.decode(bytes);
}
