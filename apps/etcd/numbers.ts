/** Converts the 64-bit numbers of etcd's messages to the numbers and lease ids of the store, and back. */
import Long from "long";

const LARGEST = Long.fromNumber(Number.MAX_SAFE_INTEGER);

/** Saturates at 2^53 - 1, which no revision or count of the store reaches. */
export function numberOf(value: Long): number {
  return value.greaterThan(LARGEST) ? Number.MAX_SAFE_INTEGER : value.toNumber();
}

/** As in etcd, 0 and negative revisions mean the newest. */
export function readRevisionOf(revision: Long): number {
  return Math.max(0, numberOf(revision));
}

export function leaseBytes(id: Long): Uint8Array {
  return Uint8Array.from(id.toBytesBE());
}

/** "No lease" is an empty id in the store, and 0 in etcd. */
export function leaseNumber(id: Uint8Array): Long {
  return id.length === 0 ? Long.ZERO : Long.fromBytesBE([...id], false);
}
