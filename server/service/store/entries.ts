/**
 * Names and contents of the entries that the store writes from level 2 on (docs/internals/formats.md, "Entries of the store"). Every value has
 * exactly one valid encoding. No name is ever written twice, so no entry is ever overwritten.
 */
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader, type Writer } from "../../../protocol/base/layout.ts";
import { KEY_BYTES_MAX } from "../../../protocol/base/limits.ts";

/** The name space of entries that were written below level 2. After this letter, the name contains the key. */
export const KEY_SPACE = "k";
/** The name space of entries that contain the changes of keys. */
export const CHANGE_SPACE = "l";
/** The name space of entries that contain leases. */
export const LEASE_SPACE = "o";
/** The name space of entries that say how old revisions are. */
export const AGE_SPACE = "t";
/** The name space of the entry with the summary of the store. This entry is loaded last. */
export const SUMMARY_SPACE = "v";

const NUMBER_BYTES = 8;
const DELETED = 1;
const LEASED = 2;
const LEASE_BYTES = 8;

/** Returns a u53 as eight characters. Sorted as strings, such names have the same order as their numbers. */
export function numberName(value: number): string {
  const high = Math.floor(value / 0x1_0000_0000);
  const low = value >>> 0;
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  );
}

/** Returns the number that follows the name space in a name. @throws Malformed if the name has another form */
export function numberIn(name: string): number {
  if (name.length !== 1 + NUMBER_BYTES) throw new Malformed("STORED_NUMBER");
  return numberAtStart(name);
}

/** Returns the number in the eight characters after the name space. A loop is fast, which matters for the millions of names at a start. */
function numberAtStart(name: string): number {
  let value = 0;
  for (let at = 1; at <= NUMBER_BYTES; at++) value = value * 256 + name.charCodeAt(at);
  if (!(value <= Number.MAX_SAFE_INTEGER)) throw new Malformed("NUMBER_RANGE");
  return value;
}

/**
 * Returns the name of a change's entry. `index` is the position of the change among the changes of its revision. The name contains the
 * index only if the index is above 0.
 */
export function changeName(revision: number, index: number): string {
  const name = CHANGE_SPACE + numberName(revision);
  return index === 0 ? name : name + String.fromCharCode(index >>> 8, index & 0xff);
}

/** Reads revision and index from the name of a change's entry. @throws Malformed if the name is invalid */
export function parseChangeName(name: string): { readonly revision: number; readonly index: number } {
  const revision = numberAtStart(name);
  if (name.length === 1 + NUMBER_BYTES) return { revision, index: 0 };
  const index = name.charCodeAt(1 + NUMBER_BYTES) * 256 + name.charCodeAt(2 + NUMBER_BYTES);
  if (name.length !== 3 + NUMBER_BYTES || index === 0) throw new Malformed("STORED_CHANGE");
  return { revision, index };
}

/** The content of a change's entry without the value. For a deletion, `version` is 0, and the lease is empty. */
export interface ChangeHeader {
  readonly key: string;
  readonly createRevision: number;
  readonly version: number;
  /** The id of the key's lease (eight characters), or "" if it has none. */
  readonly lease: string;
}

/** The content of a change's entry. For a deletion, the value is empty. */
export interface ChangeContent extends ChangeHeader {
  readonly value: Uint8Array;
}

export function writeDeletion(writer: Writer, key: string): Writer {
  return writeNumber(writer.u8(DELETED), key.length).rawLatin1(key);
}

export function writeChange(writer: Writer, revision: number, header: ChangeHeader, value: Uint8Array): Writer {
  const { key, createRevision, version, lease } = header;
  writeNumber(writer.u8(lease === "" ? 0 : LEASED), key.length).rawLatin1(key);
  writeNumber(writeNumber(writer, revision - createRevision), version);
  return writer.rawLatin1(lease).raw(value);
}

/** Decodes a change. The value is not copied: it is a part of `entry`. @throws Malformed */
export function readChange(entry: Uint8Array, revision: number): ChangeContent {
  const reader = new Reader(entry);
  const { key, createRevision, version, lease } = readHeader(reader, revision);
  return { key, createRevision, version, lease, value: reader.raw(reader.left) };
}

/** Decodes everything of a change except its value. A start needs only this part of each change. @throws Malformed */
export function readChangeHeader(entry: Uint8Array, revision: number): ChangeHeader {
  return readHeader(new Reader(entry), revision);
}

function readHeader(reader: Reader, revision: number): ChangeHeader {
  const flags = reader.u8();
  const keyBytes = readNumber(reader);
  if (keyBytes === 0 || keyBytes > KEY_BYTES_MAX) throw new Malformed("STORED_CHANGE");
  const key = reader.rawLatin1(keyBytes);
  if (flags === DELETED) {
    reader.end();
    return { key, createRevision: 0, version: 0, lease: "" };
  }
  if (flags !== 0 && flags !== LEASED) throw new Malformed("STORED_CHANGE");
  const createRevision = revision - readNumber(reader);
  const version = readNumber(reader);
  if (createRevision < 1 || version === 0) throw new Malformed("STORED_CHANGE");
  const lease = flags === LEASED ? reader.rawLatin1(LEASE_BYTES) : "";
  return { key, createRevision, version, lease };
}

/** Writes a number with seven bits in each byte, the lowest bits first. The highest bit of a byte says whether another byte follows. */
function writeNumber(writer: Writer, value: number): Writer {
  let left = value;
  while (left >= 0x80) {
    writer.u8((left % 0x80) + 0x80);
    left = Math.floor(left / 0x80);
  }
  return writer.u8(left);
}

/** Reads a number that `writeNumber` wrote. @throws Malformed, also if the number has more bytes than necessary */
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

/** The content of the summary of the store. */
export interface Summary {
  /** Clients have asked the store to remove the history before this revision. The store does this a little later (kv-store.ts). */
  readonly wanted: number;
  /** The oldest revision that can be read. */
  readonly compacted: number;
  /** For each key, the store has removed all versions up to this revision, except the newest of them. */
  readonly removed: number;
  /** The number of all entries of the service except the summary, and the sum of the hashes of their names. */
  readonly entries: number;
  readonly nameSum: number;
}

export function writeSummary(writer: Writer, summary: Summary): Writer {
  const { wanted, compacted, removed, entries, nameSum } = summary;
  return writer.u53(wanted).u53(compacted).u53(removed).u53(entries).u32(nameSum);
}

/** Decodes the summary. @throws Malformed if its bytes are invalid */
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
