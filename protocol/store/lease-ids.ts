/**
 * Lease ids (docs/internals/store.md, "Lease ids"), as 8-character latin1 strings. From level 6 on, the 2^44 ids with a
 * fixed 20-bit prefix are *reserved* for replicas to assign. Below level 6, replicas assign sequential ids from 1.
 */
import { bytesOf, type Digest, fromHex, hex, latin1 } from "../base/bytes.ts";

/** The first hexadecimal digits of a reserved id. As a signed number, such an id is positive. */
const RESERVED = "71756";
const FREE_DIGITS = 11;
export const RESERVED_IDS = 16 ** FREE_DIGITS;
const FIRST_RESERVED = reservedAt(0);
const LAST_RESERVED = reservedAt(RESERVED_IDS - 1);

export function isReserved(id: string): boolean {
  return id >= FIRST_RESERVED && id <= LAST_RESERVED;
}

/** Each cluster starts at a different offset in the reserved ids, and wraps around at their end. */
export function reservedId(cluster: Digest, index: number): string {
  return reservedAt((placeOf(bytesOf(cluster)) + index) % RESERVED_IDS);
}

/** `random` must have at least six bytes. */
export function randomReservedId(random: Uint8Array): string {
  return reservedAt(placeOf(random));
}

/** Whether the id is among the first `count` that replicas choose below level 6. */
export function isCounted(id: string, count = Number.MAX_SAFE_INTEGER): boolean {
  let number = 0;
  for (let at = 0; at < id.length; at++) number = number * 256 + id.charCodeAt(at);
  return number <= count;
}

function placeOf(bytes: Uint8Array): number {
  return Number.parseInt(hex(bytes.subarray(0, 6)).slice(0, FREE_DIGITS), 16);
}

function reservedAt(place: number): string {
  return latin1(fromHex(RESERVED + place.toString(16).padStart(FREE_DIGITS, "0")));
}
