/**
 * The entries of the store (docs/internals/formats.md, "Entries of the store"). Each value has one encoding. From level
 * 2 on, none of these names is written twice.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader, type Writer } from "../../../protocol/base/layout.ts";
import { KEY_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { RecentDigest } from "../../../protocol/base/recent-digest.ts";
import { STAMP_BYTES, STORE_WRITER, type Stamp, stampOf } from "../../../protocol/store/stamp.ts";
import { numberName } from "../state.ts";

/** Entries written before level 2 or in an initial state, by key. */
export const KEY_SPACE = "k";
export const CHANGE_SPACE = "l";
export const CHANGE_CODE = CHANGE_SPACE.charCodeAt(0);
export const LEASE_SPACE = "o";
export const AGE_SPACE = "t";
/** The summary sorts last, so it is loaded last. */
export const SUMMARY_SPACE = "v";

const NUMBER_BYTES = 8;
const DELETED = 1;
const LEASED = 2;
const STAMPED = 4;
export const LEASE_BYTES = 8;
const TIME_MS_MAX = 2 ** 48 - 1;
/** The header of a `k` entry: createRevision, modRevision and version. */
export const BASE_HEADER_BYTES = 24;
/** The flags in the first byte of a `k` entry. */
const BASE_STAMPED = 1;
const BASE_LEASED = 2;
const BASE_FLAGS = BASE_STAMPED | BASE_LEASED;

/** Parses the number after the name space. @throws Malformed */
export function numberIn(name: string): number {
  if (name.length !== 1 + NUMBER_BYTES) throw new Malformed("STORED_NUMBER");
  return numberAtStart(name);
}

/** A plain loop, because startup parses millions of names. */
export function numberAtStart(name: string): number {
  let value = 0;
  for (let at = 1; at <= NUMBER_BYTES; at++) value = value * 256 + name.charCodeAt(at);
  if (!(value <= Number.MAX_SAFE_INTEGER)) throw new Malformed("NUMBER_RANGE");
  return value;
}

/** `index` is the change's position in its revision; 0 is omitted. */
export function changeName(revision: number, index: number): string {
  const name = CHANGE_SPACE + numberName(revision);
  return index === 0 ? name : name + String.fromCharCode(index >>> 8, index & 0xff);
}

/** @throws Malformed */
export function parseChangeName(name: string): { readonly revision: number; readonly index: number } {
  const revision = numberAtStart(name);
  if (name.length === 1 + NUMBER_BYTES) return { revision, index: 0 };
  const index = name.charCodeAt(1 + NUMBER_BYTES) * 256 + name.charCodeAt(2 + NUMBER_BYTES);
  if (name.length !== 3 + NUMBER_BYTES || index === 0) throw new Malformed("STORED_CHANGE");
  return { revision, index };
}

/** A change without its value. A deletion has `version` 0 and no lease. */
export interface ChangeHeader {
  readonly key: string;
  readonly createRevision: number;
  readonly version: number;
  /** The lease id, or "". */
  readonly lease: string;
}

/** A version's writer and value size. A version without a stamp has `STORE_WRITER`. */
export interface Authorship {
  readonly writer: Digest;
  readonly valueBytes: number;
}

/** The content of a version's entry, of either kind. */
export interface Content extends Omit<ChangeHeader, "key"> {
  /** Empty for a deletion. */
  readonly value: Uint8Array;
  /** The entry. Its stamp, if `isStamped`, ends where the value begins. */
  readonly entry: Uint8Array;
  readonly isStamped: boolean;
}

export function writeStamp(writer: Writer, timeMs: number, client: string): Writer {
  const time = Math.min(timeMs, TIME_MS_MAX);
  const high = Math.floor(time / 0x1_0000_0000);
  return writer
    .u8(high >>> 8)
    .u8(high & 0xff)
    .u32(time >>> 0)
    .rawLatin1(client);
}

export function readStamp({ entry, isStamped, value }: Content): Stamp | null {
  if (!isStamped) return null;
  const reader = new Reader(entry.subarray(entry.length - value.length - STAMP_BYTES));
  const timeMs = (reader.u8() * 0x100 + reader.u8()) * 0x1_0000_0000 + reader.u32();
  return stampOf(timeMs, reader.rawLatin1(STORE_WRITER.length));
}

/** `stamp` is null below level 6. */
export function writeDeletion(writer: Writer, key: string, stamp: Uint8Array | null = null): Writer {
  writeNumber(writer.u8(stamp ? DELETED | STAMPED : DELETED), key.length).rawLatin1(key);
  return stamp ? writer.raw(stamp) : writer;
}

export function writeChange(
  writer: Writer,
  revision: number,
  header: ChangeHeader,
  value: Uint8Array,
  stamp: Uint8Array | null = null,
): Writer {
  const { key, createRevision, version, lease } = header;
  writeNumber(writer.u8((lease === "" ? 0 : LEASED) | (stamp ? STAMPED : 0)), key.length).rawLatin1(key);
  writeNumber(writeNumber(writer, revision - createRevision), version).rawLatin1(lease);
  return (stamp ? writer.raw(stamp) : writer).raw(value);
}

export function isStampedChange(entry: Uint8Array): boolean {
  return ((entry[0] ?? 0) & STAMPED) !== 0;
}

/** The value is a view of `entry`. @throws Malformed */
export function readChange(entry: Uint8Array, revision: number): Content {
  const reader = new Reader(entry);
  const { createRevision, version, lease } = readHeader(reader, revision, false);
  const value = reader.raw(reader.left);
  return { createRevision, version, lease, value, entry, isStamped: isStampedChange(entry) };
}

/** Reads only the fields that startup needs. @throws Malformed */
export function readChangeHeader(entry: Uint8Array, revision: number): ChangeHeader & Authorship {
  const reader = new Reader(entry);
  const { key, createRevision, version, lease } = readHeader(reader, revision, true);
  const valueBytes = reader.left;
  const writer = writerIn(entry, isStampedChange(entry), valueBytes);
  return { key, createRevision, version, lease, valueBytes, writer };
}

/** `entry` must be a `k` entry with a valid header. */
export function readBaseAuthorship(entry: Uint8Array): Authorship {
  const isStamped = isStampedBase(entry);
  const valueBytes = entry.length - baseValueAt(entry);
  return { valueBytes, writer: writerIn(entry, isStamped, valueBytes) };
}

const recentWriter = new RecentDigest();

function writerIn(entry: Uint8Array, isStamped: boolean, valueBytes: number): Digest {
  return isStamped ? recentWriter.read(entry, entry.length - valueBytes - STORE_WRITER.length) : STORE_WRITER;
}

function readHeader(reader: Reader, revision: number, needsKey: boolean): ChangeHeader {
  const first = reader.u8();
  const flags = first & ~STAMPED;
  const stampBytes = first === flags ? 0 : STAMP_BYTES;
  const keyBytes = readNumber(reader);
  if (keyBytes === 0 || keyBytes > KEY_BYTES_MAX) throw new Malformed("STORED_CHANGE");
  const key = needsKey ? reader.rawLatin1(keyBytes) : "";
  if (!needsKey) reader.skip(keyBytes);
  if (flags === DELETED) {
    reader.skip(stampBytes);
    reader.end();
    return { key, createRevision: 0, version: 0, lease: "" };
  }
  if (flags !== 0 && flags !== LEASED) throw new Malformed("STORED_CHANGE");
  const createRevision = revision - readNumber(reader);
  const version = readNumber(reader);
  if (createRevision < 1 || version === 0) throw new Malformed("STORED_CHANGE");
  const lease = flags === LEASED ? reader.rawLatin1(LEASE_BYTES) : "";
  reader.skip(stampBytes);
  return { key, createRevision, version, lease };
}

export interface BaseHeader {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The lease id, or "". */
  readonly lease?: string;
}

/** Writes a `k` entry. Only those of an initial state have a stamp or a lease. */
export function writeBase(writer: Writer, header: BaseHeader, value: Uint8Array, stamp: Stamp | null = null): Writer {
  const { createRevision, modRevision, version, lease = "" } = header;
  const flags = (stamp ? BASE_STAMPED : 0) | (lease === "" ? 0 : BASE_LEASED);
  writer.u32(Math.floor(createRevision / 0x1_0000_0000) | (flags << 24)).u32(createRevision >>> 0);
  writer.u53(modRevision).u53(version).rawLatin1(lease);
  return (stamp ? writeStamp(writer, stamp.timeMs, stamp.writer ?? STORE_WRITER) : writer).raw(value);
}

export function isStampedBase(entry: Uint8Array): boolean {
  return ((entry[0] ?? 0) & BASE_STAMPED) !== 0;
}

function isLeasedBase(entry: Uint8Array): boolean {
  return ((entry[0] ?? 0) & BASE_LEASED) !== 0;
}

function baseValueAt(entry: Uint8Array): number {
  return BASE_HEADER_BYTES + (isLeasedBase(entry) ? LEASE_BYTES : 0) + (isStampedBase(entry) ? STAMP_BYTES : 0);
}

/** @throws Malformed */
export function readBaseHeader(entry: Uint8Array): Required<BaseHeader> {
  const reader = new Reader(entry);
  const high = reader.u32() - (((entry[0] ?? 0) & BASE_FLAGS) << 24);
  const createRevision = high === 0 ? reader.u32() : high * 0x1_0000_0000 + reader.u32();
  if (createRevision > Number.MAX_SAFE_INTEGER) throw new Malformed("NUMBER_RANGE");
  const modRevision = reader.u53();
  const version = reader.u53();
  const lease = isLeasedBase(entry) ? reader.rawLatin1(LEASE_BYTES) : "";
  if (isStampedBase(entry)) reader.skip(STAMP_BYTES);
  return { createRevision, modRevision, version, lease };
}

/** The header is parsed lazily, because most reads need only the value. */
export function readBase(entry: Uint8Array): Content {
  const isStamped = isStampedBase(entry);
  return {
    get createRevision() {
      return readBaseHeader(entry).createRevision;
    },
    get version() {
      return readBaseHeader(entry).version;
    },
    lease: isLeasedBase(entry) ? readBaseHeader(entry).lease : "",
    value: entry.subarray(baseValueAt(entry)),
    entry,
    isStamped,
  };
}

/** Unsigned LEB128. */
function writeNumber(writer: Writer, value: number): Writer {
  let left = value;
  while (left >= 0x80) {
    writer.u8((left % 0x80) + 0x80);
    left = Math.floor(left / 0x80);
  }
  return writer.u8(left);
}

/** @throws Malformed, even for an overlong encoding */
function readNumber(reader: Reader): number {
  let value = 0;
  for (let scale = 1; ; scale *= 0x80) {
    const byte = reader.u8();
    value += (byte % 0x80) * scale;
    if (scale > Number.MAX_SAFE_INTEGER || value > Number.MAX_SAFE_INTEGER) throw new Malformed("NUMBER_RANGE");
    if (byte >= 0x80) continue;
    if (byte === 0 && scale > 1) throw new Malformed("NUMBER_LENGTH");
    return value;
  }
}

export interface Summary {
  /** `wanted`, `compacted` and `removed` are defined in kv-store.ts. */
  readonly wanted: number;
  readonly compacted: number;
  readonly removed: number;
  /** The count and name checksum of all the service's entries except the summary (counted-entries.ts). */
  readonly entries: number;
  readonly nameSum: number;
}

export function writeSummary(writer: Writer, summary: Summary): Writer {
  const { wanted, compacted, removed, entries, nameSum } = summary;
  return writer.u53(wanted).u53(compacted).u53(removed).u53(entries).u32(nameSum);
}

/** @throws Malformed */
export function readSummary(entry: Uint8Array): Summary {
  const reader = new Reader(entry);
  const summary: Summary = {
    wanted: reader.u53(),
    compacted: reader.u53(),
    removed: reader.u53(),
    entries: reader.u53(),
    nameSum: reader.u32(),
  };
  reader.end();
  return summary;
}
