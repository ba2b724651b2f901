/**
 * The records of the journal (docs/internals/formats.md). Every value begins with a checksum, the first 16 bytes of a
 * SHA-256 of key and content. It covers a batch only through `batchDigest`, so the batch is hashed once.
 */

import { type Digest, latin1, writeLatin1 } from "../../protocol/base/bytes.ts";
import { decode, encode } from "../../protocol/base/codec.ts";
import { decoded, isRejection, Malformed } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { BATCH_BYTES_MAX, FRAME_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { batchDigestOf, decodeBatch, holdsUpgrade, isOutlined } from "../../protocol/ordering/batch.ts";
import { type Certificate, certificateSchema } from "../../protocol/ordering/messages.ts";
import { type FileValue, numberedKey, numberOf } from "../base/byte-store.ts";
import type { Founding, InstanceRecord, JournalSummary } from "../base/contract.ts";

/** The journal's initial format number. A new format must take the next free number, `JOURNAL_FORMAT_FILES` + 1. */
export const JOURNAL_FORMAT = 2;
/**
 * The format after the first UPGRADE. The layout is unchanged; the number locks out releases without levels, which
 * would report that batch as damage.
 */
const JOURNAL_FORMAT_LEVELS = 3;
/** The format after the UPGRADE to level 5, or a batch or state of that level: large records may be in value files. */
export const JOURNAL_FORMAT_FILES = 4;

const CHECKSUM_BYTES = 16;
export const CERTIFICATE_BYTES_MAX = 64 * 1024;
const SUPERSEDED_MAX = 1_000_000;
const STOP_MESSAGES_MAX = 1_000_000;

export const KIND = { founding: 0, control: 1, instance: 2 } as const;

/**
 * The journal's metadata. The newest record is valid; older ones contribute only `superseded` and `bared`. Written at
 * creation, when a field changes, at a clean stop and the next start, and when an instance record is replaced or
 * deleted.
 */
export interface ControlRecord {
  readonly view: number;
  readonly regency: number;
  /** The highest regency requested in this view. */
  readonly wanted: number;
  readonly base: HistoryPoint;
  /** The lowest write number that must still exist; the records of earlier writes were deleted on purpose. */
  readonly writesFrom: number;
  /** The control records of writes below this number were deleted. */
  readonly controlsFrom: number;
  /** Earlier writes whose last records this write removes. */
  readonly superseded: readonly number[];
  /** Earlier writes that keep instance records, but lose their control record. */
  readonly bared: readonly number[];
  readonly keptCertificate: Certificate | null;
  readonly forgotten: JournalSummary["forgotten"];
  readonly cleanStop: readonly Uint8Array[] | null;
}

/** An instance record with its write number, and with the certificate still encoded. */
export interface RawInstance extends Omit<InstanceRecord, "certificate"> {
  readonly write: number;
  /** Whether the same write had a control record. */
  readonly withControl: boolean;
  readonly certificateBytes: Uint8Array;
}

export const FOUNDING_KEY: Uint8Array = Buffer.from([KIND.founding]);
export const JOURNAL_END_KEY: Uint8Array = Buffer.from([0xff]);

/** The lowest format of a journal that may hold this batch. */
export function formatFor(crypto: Crypto, batch: Uint8Array): number {
  if (isOutlined(batch)) return JOURNAL_FORMAT_FILES;
  if (!holdsUpgrade(batch)) return JOURNAL_FORMAT;
  const read = decoded(() => decodeBatch(crypto, batch));
  const level = isRejection(read) ? 0 : (read.upgrade ?? 0);
  return level >= SINCE.valueFiles ? JOURNAL_FORMAT_FILES : JOURNAL_FORMAT_LEVELS;
}

export function controlKey(write: number): Uint8Array {
  return numberedKey(KIND.control, write);
}

export function instanceKey(instance: number): Uint8Array {
  return numberedKey(KIND.instance, instance);
}

const sealed = new Writer(1024);

export type Allocate = (bytes: number) => Buffer;

/** The checksum, the content that `fill` writes, and `tail`, a batch, which the checksum does not cover. */
function seal(
  crypto: Crypto,
  key: Uint8Array,
  fill: (writer: Writer) => void,
  tail?: Uint8Array,
  allocate: Allocate = Buffer.allocUnsafe,
): Uint8Array {
  fill(sealed.reset().raw(key));
  const covered = sealed.view();
  const contentBytes = covered.length - key.length;
  const value = allocate(CHECKSUM_BYTES + contentBytes + (tail?.length ?? 0));
  writeLatin1(value, 0, crypto.sha256(covered).slice(0, CHECKSUM_BYTES));
  value.set(covered.subarray(key.length), CHECKSUM_BYTES);
  if (tail) value.set(tail, CHECKSUM_BYTES + contentBytes);
  return value;
}

/** The checksum must match the key and the next `contentBytes` bytes. @throws Malformed */
function unseal(
  crypto: Crypto,
  key: Uint8Array,
  value: Uint8Array,
  contentBytes = value.length - CHECKSUM_BYTES,
): void {
  if (contentBytes < 0) throw new Malformed("TRUNCATED");
  sealed
    .reset()
    .raw(key)
    .raw(value.subarray(CHECKSUM_BYTES, CHECKSUM_BYTES + contentBytes));
  if (crypto.sha256(sealed.view()).slice(0, CHECKSUM_BYTES) !== latin1(value.subarray(0, CHECKSUM_BYTES))) {
    throw new Malformed("CHECKSUM");
  }
}

export function encodeFounding(crypto: Crypto, founding: Founding, format = JOURNAL_FORMAT): Uint8Array {
  return seal(crypto, FOUNDING_KEY, (writer) => {
    writer.u32(format).rawLatin1(founding.cluster).u32(founding.replica).rawLatin1(founding.genesis);
  });
}

/** `founding` is null for an unknown format. @throws Malformed */
export function decodeFounding(crypto: Crypto, value: Uint8Array): { format: number; founding: Founding | null } {
  unseal(crypto, FOUNDING_KEY, value);
  const reader = new Reader(value.subarray(CHECKSUM_BYTES));
  const format = reader.u32();
  if (format < JOURNAL_FORMAT || format > JOURNAL_FORMAT_FILES) return { format, founding: null };
  const cluster: Digest = reader.rawLatin1(32);
  const replica = reader.u32();
  const genesis: Digest = reader.rawLatin1(32);
  reader.end();
  return { format, founding: { cluster, replica, genesis } };
}

export function encodeControl(crypto: Crypto, key: Uint8Array, control: ControlRecord): Uint8Array {
  const { base, forgotten, keptCertificate, cleanStop } = control;
  return seal(crypto, key, (writer) => {
    writer.u32(control.view).u32(control.regency).u53(base.instance).rawLatin1(base.digest);
    writer.u53(control.writesFrom).u53(control.controlsFrom);
    for (const writes of [control.superseded, control.bared]) {
      writer.u32(writes.length);
      for (const write of writes) writer.u53(write);
    }
    writer.bytes(encodeCertificate(keptCertificate));
    writer.u8(forgotten ? 1 : 0);
    if (forgotten) {
      writer
        .u8(forgotten.until === null ? 0 : 1)
        .u53(forgotten.until ?? 0)
        .u32(forgotten.regency);
    }
    writer.u8(cleanStop ? 1 : 0).u32(cleanStop?.length ?? 0);
    for (const message of cleanStop ?? []) writer.bytes(message);
    writer.u32(control.wanted);
  });
}

/** @throws Malformed */
export function decodeControl(crypto: Crypto, key: Uint8Array, value: Uint8Array): ControlRecord {
  unseal(crypto, key, value);
  const reader = new Reader(value.subarray(CHECKSUM_BYTES));
  const view = reader.u32();
  const regency = reader.u32();
  const base: HistoryPoint = { instance: reader.u53(), digest: reader.rawLatin1(32) };
  const writesFrom = reader.u53();
  const controlsFrom = reader.u53();
  const superseded = decodeWrites(reader);
  const bared = decodeWrites(reader);
  const keptCertificate = decodeCertificate(reader.bytes(CERTIFICATE_BYTES_MAX));
  const forgotten = reader.u8() === 1 ? decodeForgotten(reader) : null;
  const stopped = reader.u8() === 1;
  const messages: Uint8Array[] = [];
  const messageCount = counted(reader, STOP_MESSAGES_MAX);
  for (let index = 0; index < messageCount; index++) messages.push(reader.bytes(FRAME_BYTES_MAX));
  // Records of earlier releases lack this field.
  const wanted = reader.left > 0 ? reader.u32() : regency;
  reader.end();
  const cleanStop = stopped ? messages : null;
  const writes = { writesFrom, controlsFrom, superseded, bared };
  return { view, regency, wanted, base, ...writes, keptCertificate, forgotten, cleanStop };
}

function decodeWrites(reader: Reader): number[] {
  const count = counted(reader, SUPERSEDED_MAX);
  return Array.from({ length: count }, () => reader.u53());
}

function decodeForgotten(reader: Reader): { until: number | null; regency: number } {
  const known = reader.u8() === 1;
  const until = reader.u53();
  return { until: known ? until : null, regency: reader.u32() };
}

/** Empty bytes decode to null. @throws Malformed */
export function decodeCertificate(bytes: Uint8Array): Certificate | null {
  return bytes.length > 0 ? decode(certificateSchema, bytes) : null;
}

export function encodeCertificate(certificate: Certificate | null): Uint8Array {
  return certificate ? encode(certificateSchema, certificate) : NO_CERTIFICATE;
}

/** Compares by instance, then by regency. Returns `one` on a tie. */
export function newerCertificate(one: Certificate | null, other: Certificate | null): Certificate | null {
  if (!one || !other) return one ?? other;
  const newer = other.instance - one.instance || other.regency - one.regency;
  return newer > 0 ? other : one;
}

function counted(reader: Reader, max: number): number {
  const count = reader.u32();
  if (count > max) throw new Malformed("TOO_LONG");
  return count;
}

const NO_CERTIFICATE = new Uint8Array(0);

/** Copies the batch only once, into the buffer from `allocate`. */
export function encodeInstance(
  crypto: Crypto,
  key: Uint8Array,
  record: InstanceRecord,
  by: { write: number; withControl: boolean },
  allocate?: Allocate,
): Uint8Array {
  return seal(crypto, key, instanceContent(record, by), record.batch, allocate);
}

/** Encodes a record for a value file, without copying the batch. */
export function encodeLargeInstance(
  crypto: Crypto,
  key: Uint8Array,
  record: InstanceRecord,
  by: { write: number; withControl: boolean },
): FileValue {
  return { head: seal(crypto, key, instanceContent(record, by)), body: record.batch };
}

function instanceContent(
  record: InstanceRecord,
  by: { write: number; withControl: boolean },
): (writer: Writer) => void {
  const certificate = encodeCertificate(record.certificate);
  return (writer) => {
    writer
      .u53(by.write)
      .u8(by.withControl ? 1 : 0)
      .u32(record.view)
      .u32(record.regency);
    writer.rawLatin1(record.digest).rawLatin1(record.batchDigest).bytes(certificate).u32(record.batch.length);
  };
}

/** Checks the checksum and `batchDigest`. Byte strings in the result are views of `value`. @throws Malformed */
export function decodeInstance(crypto: Crypto, key: Uint8Array, value: Uint8Array): RawInstance {
  const content = value.subarray(Math.min(CHECKSUM_BYTES, value.length));
  const reader = new Reader(content);
  const write = reader.u53();
  const withControl = reader.u8() === 1;
  const view = reader.u32();
  const regency = reader.u32();
  const digest: Digest = reader.rawLatin1(32);
  const batchDigest: Digest = reader.rawLatin1(32);
  const certificateBytes = reader.bytes(CERTIFICATE_BYTES_MAX);
  const batchBytes = reader.u32();
  if (batchBytes > BATCH_BYTES_MAX) throw new Malformed("TOO_LONG");
  unseal(crypto, key, value, reader.at);
  const batch = reader.raw(batchBytes);
  reader.end();
  if (batchDigestOf(crypto, batch) !== batchDigest) throw new Malformed("BATCH_DIGEST");
  return { write, withControl, view, instance: numberOf(key), regency, digest, batchDigest, batch, certificateBytes };
}

export function completeInstance(raw: RawInstance): InstanceRecord {
  const { view, instance, regency, digest, batchDigest, batch, certificateBytes } = raw;
  const certificate = decodeCertificate(certificateBytes);
  return { view, instance, regency, digest, batchDigest, batch, certificate };
}
