/**
 * The records of the state store and the staged state (docs/internals/formats.md, "State store"). Every value is stored
 * with a digest or a CRC-32 of key and value.
 */
import { crc32 } from "node:zlib";
import { latin1Slice, writeLatin1 } from "../../protocol/base/bytes.ts";
import { Malformed, QuorateError } from "../../protocol/base/errors.ts";
import { Reader, readU32, readWhole, Writer, writeU32 } from "../../protocol/base/layout.ts";
import { LEVEL_ENTRY, SINCE } from "../../protocol/base/levels.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import {
  type ByteStore,
  damaged,
  type FileValue,
  type KeyRange,
  numberedKey,
  type StoreName,
} from "../base/byte-store.ts";
import { CERTIFICATE_BYTES_MAX, decodeCertificate, encodeCertificate } from "../journal/records.ts";

/** The state's initial format number. A new format must take the next free number, `STATE_FORMAT_FILES` + 1. */
const STATE_FORMAT = 1;
/** The format from level 1 on. The layout is unchanged; the number locks out releases without levels. */
const STATE_FORMAT_LEVELS = 2;
/** The format from level 5 on: entries may have a CRC-32, and may be in value files. */
export const STATE_FORMAT_FILES = 3;

/** From this size on, an entry goes into a value file (decision 073). */
export const FILED_ENTRY_BYTES_MIN = 16 * 1024;

const KIND = { group: 0, entry: 1, note: 2, install: 3, index: 4 } as const;
const DIGEST_BYTES = 8;
/** Marks an entry that has a CRC-32 instead of a digest. */
const CRC_MARK = 0x4352_4331; // "CRC1"

export const RANGE = {
  groups: rangeOf(KIND.group),
  notes: rangeOf(KIND.note),
  entries: rangeOf(KIND.entry),
  index: rangeOf(KIND.index),
  /** All records except the group records. */
  contents: { from: Buffer.from([KIND.entry]), to: Buffer.from([0xff, 0xff]) },
} as const;

export const INSTALL_KEY: Uint8Array = Buffer.from([KIND.install]);

function rangeOf(kind: number): KeyRange {
  return { from: Buffer.from([kind]), to: Buffer.from([kind + 1]) };
}

function namedKey(kind: number, name: string): Uint8Array {
  const bytes = Buffer.allocUnsafe(1 + name.length);
  bytes[0] = kind;
  writeLatin1(bytes, 1, name);
  return bytes;
}

export function entryKey(key: string): Uint8Array {
  return namedKey(KIND.entry, key);
}

const keyBuffers: readonly Buffer[] = Array.from({ length: 64 }, (_, length) => Buffer.alloc(1 + length, KIND.entry));

/** Like `entryKey`, but valid only until the next call. */
export function reusedEntryKey(key: string): Uint8Array {
  if (key.length >= keyBuffers.length) return entryKey(key);
  const bytes = keyBuffers[key.length] as Buffer;
  writeLatin1(bytes, 1, key);
  return bytes;
}

export function noteKey(name: string): Uint8Array {
  return namedKey(KIND.note, name);
}

export function indexKey(name: string): Uint8Array {
  return namedKey(KIND.index, name);
}

export function groupKey(group: number): Uint8Array {
  return numberedKey(KIND.group, group);
}

/** The key of an entry, a note or a part of the saved index, without the byte for its kind. */
export function nameIn(key: Uint8Array): string {
  return latin1Slice(key, 1, key.length);
}

/** A shared buffer for sealing records, sized for the largest key-value entry. Unused pages take no memory. */
const scratch = Buffer.allocUnsafeSlow(VALUE_BYTES_MAX + 4 * KEY_BYTES_MAX);

/** A view of `scratch`, reused while its bounds stay the same. */
class ScratchPart {
  #from = 0;
  #part = scratch.subarray(0, 0);

  of(from: number, to: number): Buffer {
    if (from !== this.#from || to - from !== this.#part.length) {
      this.#from = from;
      this.#part = scratch.subarray(from, to);
    }
    return this.#part;
  }
}

const checked = new ScratchPart();
const result = new ScratchPart();

/** Returns a buffer large enough for a digest and the bytes that it covers. */
function scratchFor(key: Uint8Array, value: Uint8Array): Buffer {
  const length = DIGEST_BYTES + 4 + key.length + value.length;
  return length <= scratch.length ? scratch : Buffer.allocUnsafeSlow(length);
}

/**
 * The first 8 bytes of SHA-256(u32 key length, key, value). The hashed input remains in `bytes`, after the digest's
 * space.
 */
function digestIn(bytes: Buffer, crypto: Crypto, key: Uint8Array, value: Uint8Array): string {
  const end = DIGEST_BYTES + 4 + key.length + value.length;
  bytes.writeUInt32BE(key.length, DIGEST_BYTES);
  bytes.set(key, DIGEST_BYTES + 4);
  bytes.set(value, end - value.length);
  const hashed = bytes === scratch ? checked.of(DIGEST_BYTES, end) : bytes.subarray(DIGEST_BYTES, end);
  return crypto.sha256(hashed).slice(0, DIGEST_BYTES);
}

/** The digest, then the value. */
export function seal(crypto: Crypto, key: Uint8Array, value: Uint8Array): Uint8Array {
  return Uint8Array.from(sealed(crypto, key, value));
}

/** Like `seal` without a copy: valid only until the next call of `seal`, `sealed` or `unseal`. */
export function sealed(crypto: Crypto, key: Uint8Array, value: Uint8Array): Uint8Array {
  const bytes = scratchFor(key, value);
  const digest = digestIn(bytes, crypto, key, value);
  const from = 4 + key.length;
  writeLatin1(bytes, from, digest);
  return bytes.subarray(from, from + DIGEST_BYTES + value.length);
}

function crcOf(key: Uint8Array, value: Uint8Array): number {
  const ofKey = crc32(key);
  // For some empty buffers, zlib returns 0 instead of the CRC so far.
  return value.length === 0 ? ofKey : crc32(value, ofKey);
}

/**
 * The mark, the CRC-32 of key and value, and the value (`STATE_FORMAT_FILES`). A `FileValue` is not copied; any other
 * result is valid as long as that of `sealed`.
 */
export function sealedWithCrc(key: Uint8Array, value: Uint8Array): Uint8Array | FileValue {
  const keyBytes = key.length;
  const valueBytes = value.length;
  const end = DIGEST_BYTES + keyBytes + valueBytes;
  if (valueBytes >= FILED_ENTRY_BYTES_MIN || end > scratch.length) {
    return { head: new Writer(DIGEST_BYTES).u32(CRC_MARK).u32(crcOf(key, value)).view(), body: value };
  }
  // Key and value are made contiguous to save a zlib call. The mark and the CRC then overwrite the bytes before the
  // value.
  scratch.set(key, DIGEST_BYTES);
  scratch.set(value, DIGEST_BYTES + keyBytes);
  writeU32(scratch, keyBytes + 4, crc32(checked.of(DIGEST_BYTES, end)));
  writeU32(scratch, keyBytes, CRC_MARK);
  return result.of(keyBytes, end);
}

/** A view of the value. @throws Malformed if neither digest nor CRC matches */
export function unseal(crypto: Crypto, key: Uint8Array, stored: Uint8Array): Uint8Array {
  if (stored.length < DIGEST_BYTES) throw new Malformed("TRUNCATED");
  const value = stored.subarray(DIGEST_BYTES);
  // A digest can start with the mark by chance, so on a CRC mismatch try the digest.
  if (readU32(stored, 0) === CRC_MARK && readU32(stored, 4) === crcOf(key, value)) return value;
  const digest = digestIn(scratchFor(key, value), crypto, key, value);
  for (let at = 0; at < DIGEST_BYTES; at++) if (stored[at] !== digest.charCodeAt(at)) throw new Malformed("CHECKSUM");
  return value;
}

export function orDamagedState<T>(store: StoreName, what: string, decode: () => T): T {
  try {
    return decode();
  } catch (cause) {
    if (!(cause instanceof Malformed)) throw cause;
    throw damaged(store, `${what} does not match its digest`, {}, cause);
  }
}

/** All records of a range by name; only for kinds with few records. @throws QuorateError STORAGE_DAMAGED */
export async function readNamed(
  options: { store: ByteStore; name: StoreName; crypto: Crypto },
  range: KeyRange,
): Promise<Map<string, Uint8Array>> {
  const { store, name, crypto } = options;
  const found = new Map<string, Uint8Array>();
  for await (const chunk of store.chunks({ ...range, entriesMax: Number.POSITIVE_INFINITY })) {
    for (const [key, stored] of chunk) {
      const value = orDamagedState(name, "a note", () => unseal(crypto, key, stored));
      found.set(nameIn(key), Uint8Array.from(value));
    }
  }
  return found;
}

/** `level` is the value of the entry `mlevel`. */
export function formatAt(level: Uint8Array): number {
  return level.length === 4 && readU32(level, 0) >= SINCE.valueFiles ? STATE_FORMAT_FILES : STATE_FORMAT_LEVELS;
}

/** @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED */
export function formatOf(store: ByteStore, crypto: Crypto, name: StoreName): number {
  const key = entryKey(LEVEL_ENTRY);
  const stored = store.get(key);
  return stored ? formatAt(orDamagedState(name, "the level", () => unseal(crypto, key, stored))) : STATE_FORMAT;
}

export function encodeApplied(applied: Position, format: number): Uint8Array {
  const writer = new Writer(64).u32(format).u53(applied.instance).rawLatin1(applied.digest);
  return writer.u53(applied.timestampMs).finish();
}

/** Decodes a group record. @throws Malformed; QuorateError STORAGE_FORMAT */
export function decodeApplied(bytes: Uint8Array): Position {
  return readWhole(bytes, readApplied);
}

function readApplied(reader: Reader): Position {
  const format = reader.u32();
  if (format < STATE_FORMAT || format > STATE_FORMAT_FILES) {
    throw new QuorateError(
      "STORAGE_FORMAT",
      `the state store has format ${format}, this version reads up to ${STATE_FORMAT_FILES}; run the version that wrote it`,
      { store: "state", found: format, expected: STATE_FORMAT_FILES },
    );
  }
  return { instance: reader.u53(), digest: reader.rawLatin1(32), timestampMs: reader.u53() };
}

/**
 * Written to a staged state just before it is installed. The next open aligns the journal with `applied`, and deletes
 * the note.
 */
export interface InstallNote {
  readonly applied: Position;
  readonly certificate: Certificate | null;
}

export function encodeInstallNote({ applied, certificate }: InstallNote, format: number): Uint8Array {
  return new Writer(256).raw(encodeApplied(applied, format)).bytes(encodeCertificate(certificate)).finish();
}

/** @throws Malformed; QuorateError STORAGE_FORMAT */
function decodeInstallNote(bytes: Uint8Array): InstallNote {
  const reader = new Reader(bytes);
  const applied = readApplied(reader);
  const certificate = decodeCertificate(reader.bytes(CERTIFICATE_BYTES_MAX));
  reader.end();
  return { applied, certificate };
}

/** @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED */
export function readInstallNote(store: ByteStore, crypto: Crypto, name: StoreName): InstallNote | null {
  const stored = store.get(INSTALL_KEY);
  if (!stored) return null;
  return orDamagedState(name, "the install note", () => decodeInstallNote(unseal(crypto, INSTALL_KEY, stored)));
}
