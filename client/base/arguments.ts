/**
 * Validates callers' arguments and converts them for commands. An invalid argument must fail here with an error code,
 * because in a request it would make the replicas close the connection.
 */
import { fromHex, isBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, LEASE_SECONDS_MAX, LEASE_SECONDS_MIN, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { textBytes } from "./codecs.ts";
import type { ExpiryOptions, Key } from "./kv-types.ts";
import type { LeaseId } from "./lease.ts";

export function keyOf(key: Key): Uint8Array {
  const bytes = boundOf(key);
  if (bytes.length === 0) throw new QuorateError("KEY_EMPTY", "the key is empty; a key must be 1 byte to 4 KiB");
  return bytes;
}

/** Unlike a key, the bound of a range may be empty. */
export function boundOf(key: Key): Uint8Array {
  if (typeof key !== "string" && !isBytes(key)) {
    throw new QuorateError("INVALID_ARGUMENT", `a key must be a string or a Uint8Array, not ${typeof key}`);
  }
  return keyBytesOf(typeof key === "string" ? textBytes(key, "the key") : key);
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

/** Infinity means no timeout. With 0 or less the call times out at once. */
export function timeoutOf(timeoutMs: number): number {
  if (typeof timeoutMs === "number" && !Number.isNaN(timeoutMs)) return timeoutMs;
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `timeoutMs must be a number of milliseconds, not ${JSON.stringify(timeoutMs)}`,
  );
}

/** Infinity and undefined mean no deadline. */
export function deadlineOf(deadlineMs: number | undefined): number | undefined {
  if (deadlineMs === undefined || deadlineMs === Number.POSITIVE_INFINITY) return undefined;
  // In a request, 0 means no deadline.
  if (Number.isSafeInteger(Math.floor(deadlineMs))) return Math.floor(deadlineMs) || 1;
  const example = "such as Date.now() + 5_000";
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `deadlineMs must be a time in milliseconds, ${example}, not ${deadlineMs}`,
  );
}

export function countOf(count: number, name: string): number {
  if (count === Number.POSITIVE_INFINITY || (Number.isSafeInteger(count) && count >= 0)) return count;
  throw new QuorateError("INVALID_ARGUMENT", `${name} must be a non-negative integer, not ${JSON.stringify(count)}`);
}

/** Returns the required revision, 0 if the key must be absent, or null for no condition. */
export function conditionOf(options: {
  readonly ifRevision?: bigint | undefined;
  readonly ifAbsent?: true | undefined;
}): number | null {
  const { ifRevision, ifAbsent } = options;
  if (ifRevision === undefined) return ifAbsent ? 0 : null;
  if (ifAbsent) throw new QuorateError("INVALID_ARGUMENT", "specify either ifRevision or ifAbsent");
  return numberOf(ifRevision);
}

export function numberOf(revision: bigint): number {
  if (typeof revision === "bigint" && revision >= 0n && revision <= BigInt(Number.MAX_SAFE_INTEGER)) {
    return Number(revision);
  }
  throw new QuorateError("INVALID_ARGUMENT", "a revision must be a non-negative bigint, such as 17n");
}

/** 0 means the newest revision. */
export function readRevisionOf(revision: bigint | undefined): number {
  if (revision === undefined) return 0;
  if (revision === 0n) throw new QuorateError("INVALID_ARGUMENT", "the first revision that can be read is 1n");
  return numberOf(revision);
}

const LEASE_ID = /^[0-9a-f]{16}$/;

export function leaseIdOf(lease: LeaseId | { readonly id: LeaseId }): Uint8Array {
  const id = typeof lease === "string" ? lease : lease?.id;
  if (typeof id === "string" && LEASE_ID.test(id)) return fromHex(id);
  throw new QuorateError(
    "INVALID_ARGUMENT",
    "a lease must be the result of kv.lease(), or an id of 16 hexadecimal digits",
  );
}

export function secondsOf(seconds: number): number {
  if (Number.isSafeInteger(seconds) && seconds >= LEASE_SECONDS_MIN && seconds <= LEASE_SECONDS_MAX) return seconds;
  const message = `a lease's TTL must be a whole number of seconds from ${LEASE_SECONDS_MIN} to ${LEASE_SECONDS_MAX}, not ${seconds}`;
  throw new QuorateError("INVALID_ARGUMENT", message);
}

export function checkExpiry({ ttl, lease, keepTtl }: ExpiryOptions): void {
  if (keepTtl !== undefined && typeof keepTtl !== "boolean") {
    throw new QuorateError("INVALID_ARGUMENT", `keepTtl must be true or false, not ${typeof keepTtl}`);
  }
  if (ttl === undefined) return;
  if (lease !== undefined) throw new QuorateError("INVALID_ARGUMENT", "specify either ttl or lease");
  secondsOf(ttl);
}

/** Whether a write is an ordinary one, which makes the key permanent. */
export function isPermanent({ ttl, lease, keepTtl = false }: ExpiryOptions): boolean {
  return ttl === undefined && lease === undefined && keepTtl === false;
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
