/**
 * Writes the field `kvs` of a `RangeResponse` page by page, with one copy of each value. Protobuf messages can be
 * concatenated, so a large response needs neither an object for each entry nor a buffer for the whole.
 */
import type { Type } from "protobufjs";
import type { StoreEntry } from "../../protocol/store/store-commands.ts";

/** Tags: the field number and wire type (0 = varint, 2 = length-delimited). See definitions/store.ts. */
const KVS = (2 << 3) | 2;
const KEY = (1 << 3) | 2;
const CREATE_REVISION = 2 << 3;
const MOD_REVISION = 3 << 3;
const VERSION = 4 << 3;
const VALUE = (5 << 3) | 2;
const LEASE = 6 << 3;

/** A response whose `kvs` field may already be encoded. */
export interface WithEncodedEntries {
  readonly encodedEntries?: readonly Uint8Array[];
}

export function partsOf(type: Type, answer: object & WithEncodedEntries): [Uint8Array, ...Uint8Array[]] {
  return [type.encode(answer).finish(), ...(answer.encodedEntries ?? [])];
}

export function encodeEntries(entries: readonly StoreEntry[]): Uint8Array {
  let length = 0;
  for (const entry of entries) length += bytesFieldLength(entryLength(entry));
  const out = Buffer.allocUnsafe(length);
  let at = 0;
  for (const entry of entries) {
    const { key, value, createRevision, modRevision, version, lease } = entry;
    at = writeNumber(out, at, KVS, entryLength(entry));
    at = writeBytes(out, at, KEY, key);
    at = writeNumber(out, at, CREATE_REVISION, createRevision);
    at = writeNumber(out, at, MOD_REVISION, modRevision);
    at = writeNumber(out, at, VERSION, version);
    if (value?.length) at = writeBytes(out, at, VALUE, value);
    if (lease.length > 0) for (const byte of leaseField(lease)) out[at++] = byte;
  }
  return out;
}

function entryLength({ key, value, createRevision, modRevision, version, lease }: StoreEntry): number {
  return (
    bytesFieldLength(key.length) +
    numberFieldLength(createRevision) +
    numberFieldLength(modRevision) +
    numberFieldLength(version) +
    (value?.length ? bytesFieldLength(value.length) : 0) +
    (lease.length > 0 ? leaseField(lease).length : 0)
  );
}

function numberFieldLength(value: number): number {
  let length = 2;
  for (let limit = 0x80; value >= limit; limit *= 0x80) length++;
  return length;
}

function bytesFieldLength(bytes: number): number {
  return numberFieldLength(bytes) + bytes;
}

function writeNumber(out: Uint8Array, start: number, tag: number, value: number): number {
  let at = start;
  let left = value;
  out[at++] = tag;
  for (; left >= 0x80; left = Math.floor(left / 0x80)) out[at++] = (left % 0x80) + 0x80;
  out[at++] = left;
  return at;
}

function writeBytes(out: Uint8Array, start: number, tag: number, bytes: Uint8Array): number {
  const at = writeNumber(out, start, tag, bytes.length);
  out.set(bytes, at);
  return at + bytes.length;
}

/** A lease id has 64 bits, too many for a `number`. */
function leaseField(id: Uint8Array): number[] {
  const field = [LEASE];
  let left = id.reduce((sum, byte) => (sum << 8n) + BigInt(byte), 0n);
  for (; left >= 0x80n; left >>= 7n) field.push(Number(left & 0x7fn) + 0x80);
  field.push(Number(left));
  return field;
}
