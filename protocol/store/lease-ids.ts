/**
 * Lease ids (docs/internals/store.md, "Lease ids"), as 8-character latin1 strings. From level 6 on, the 2^44 ids with a
 * fixed 20-bit prefix are *reserved* for replicas to assign. Below level 6, replicas assign sequential ids from 1.
 */
import { type Digest, latin1 } from "../base/bytes.ts";
import { writeU32 } from "../base/layout.ts";

/** The upper half of the first reserved id. As a signed number, such an id is positive. */
const RESERVED = 0x7175_6000;
export const RESERVED_IDS = 2 ** 44;
const ID = new Uint8Array(8);
const FIRST_RESERVED = reservedAt(0);
const LAST_RESERVED = reservedAt(RESERVED_IDS - 1);

export function isReserved(id: string): boolean {
  return id >= FIRST_RESERVED && id <= LAST_RESERVED;
}

/** Each cluster starts at a different offset in the reserved ids, and wraps around at their end. */
export function reservedId(cluster: Digest, index: number): string {
  return reservedAt((placeOf(cluster) + index) % RESERVED_IDS);
}

/** The inverse of `reservedId`; null for an id that is not reserved. */
export function reservedIndexOf(cluster: Digest, id: string): number | null {
  if (!isReserved(id)) return null;
  const place = (numberIn(id, 4) - RESERVED) * 2 ** 32 + numberIn(id.slice(4), 4);
  return (place - placeOf(cluster) + RESERVED_IDS) % RESERVED_IDS;
}

/** Whether the id is among the first `count` that replicas choose below level 6. */
export function isCounted(id: string, count = Number.MAX_SAFE_INTEGER): boolean {
  return numberIn(id, id.length) <= count;
}

function numberIn(text: string, bytes: number): number {
  let number = 0;
  for (let at = 0; at < bytes; at++) number = number * 256 + text.charCodeAt(at);
  return number;
}

/** The first 44 bits. */
function placeOf(text: string): number {
  return Math.floor(numberIn(text, 6) / 16);
}

function reservedAt(place: number): string {
  writeU32(ID, 0, RESERVED + Math.floor(place / 2 ** 32));
  writeU32(ID, 4, place >>> 0);
  return latin1(ID);
}
