/**
 * A snapshot file as a stream of records, one in memory at a time (docs/internals/snapshot-format.md). A reader that
 * reaches the end without an error has read exactly the bytes that were written.
 */

import { createHash, type Hash } from "node:crypto";
import { readSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { syncFile } from "../../platform/sync.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { type Digest, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import { bytes, encode, list, record, u32, u53 } from "../../protocol/base/codec.ts";
import { assert, QuorateError } from "../../protocol/base/errors.ts";
import { Writer } from "../../protocol/base/layout.ts";
import {
  CHUNK_BYTES_MAX,
  FRAME_BYTES_MAX,
  LINK_BYTES_MAX,
  MANIFEST_BYTES_MAX,
  REPLICAS_MAX,
  ROOTS_KEPT,
} from "../../protocol/base/limits.ts";
import type { ChunkSummary } from "../../protocol/ordering/image.ts";
import { digest } from "../../protocol/ordering/messages.ts";
import { SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";
import { type View, writeTag } from "../../protocol/ordering/view.ts";

/** The name of the initial snapshot in a replica's data directory. */
export const SNAPSHOT_FILE = "snapshot";

export const SNAPSHOT_MAGIC = "QSNAP1";
const MAGIC = utf8(SNAPSHOT_MAGIC);
const RECORD_HEADER_BYTES = 5;
const SHA_BYTES = 32;
const MIB = 1024 * 1024;
const ROOTS_MAX = REPLICAS_MAX * 2 * ROOTS_KEPT;

/** In file order. */
const RECORDS = [
  { kind: "cluster", code: 1, count: "one", bytesMax: 4 * MIB },
  { kind: "salvage", code: 9, count: "optional", bytesMax: 1024 },
  { kind: "link", code: 8, count: "any", bytesMax: LINK_BYTES_MAX },
  { kind: "header", code: 2, count: "one", bytesMax: 1024 },
  { kind: "manifest", code: 3, count: "one", bytesMax: MANIFEST_BYTES_MAX },
  { kind: "chunk", code: 4, count: "any", bytesMax: CHUNK_BYTES_MAX },
  { kind: "history", code: 5, count: "any", bytesMax: FRAME_BYTES_MAX },
  { kind: "roots", code: 6, count: "one", bytesMax: 1 * MIB },
  { kind: "end", code: 7, count: "one", bytesMax: SHA_BYTES },
] as const;
type Kind = (typeof RECORDS)[number]["kind"];
export type SnapshotRecordKind = Exclude<Kind, "end">;

export interface SnapshotRecord {
  readonly kind: SnapshotRecordKind;
  readonly bytes: Uint8Array;
}

/** `position` is that of its bytes in the file. */
export type PlacedRecord = SnapshotRecord & { readonly position: number };

/** A member's signature on `rootStatement` for a root of its own state. */
export interface RootOfMember {
  readonly replica: number;
  readonly instance: number;
  readonly root: Digest;
  readonly signature: Uint8Array;
}

const signature = bytes({ min: SIGNATURE_BYTES, max: SIGNATURE_BYTES });
export const rootsSchema = list(record({ replica: u32, instance: u53, root: digest, signature }), { max: ROOTS_MAX });

/** Marks a salvaged, unproven file: one member's signature on `salvageStatement`. */
export const salvageSchema = record({ replica: u32, signature });

/**
 * Distinct from `rootStatement`, because a salvaged state may include an undecided batch. If it counted as a signed
 * root, f faulty replicas could use it to prove a state that never existed.
 */
export function salvageStatement(view: View, root: Digest): Uint8Array {
  return writeTag(new Writer(128), "quorate/salvage/1", view.cluster).u32(view.id).rawLatin1(root).finish();
}

export function snapshotInvalid(why: string, cause?: unknown): QuorateError {
  return new QuorateError("SNAPSHOT_INVALID", why, {}, cause);
}

function codeOf(kind: Kind): number {
  return RECORDS.find((known) => known.kind === kind)?.code ?? 0;
}

function recordHeader(kind: Kind, length: number): Uint8Array {
  return new Writer(RECORD_HEADER_BYTES).u8(codeOf(kind)).u32(length).finish();
}

export interface Extent {
  readonly position: number;
  readonly length: number;
}

/** @throws QuorateError SNAPSHOT_INVALID if the file ends earlier */
async function readAt(file: FileHandle, { position, length }: Extent): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(length);
  for (let at = 0; at < length;) {
    const { bytesRead } = await file.read(buffer, at, length - at, position + at);
    if (bytesRead === 0) throw snapshotInvalid(`it is truncated at byte ${position + at}`);
    at += bytesRead;
  }
  return buffer;
}

/** Reads back a chunk that this process has written. @throws QuorateError SNAPSHOT_INVALID */
export async function readChunkAt(file: FileHandle, extent: Extent, digest: Digest): Promise<Buffer> {
  const chunk = await readAt(file, extent);
  if (createHash("sha256").update(chunk).digest("binary") === digest) return chunk;
  throw snapshotInvalid(`the chunk at byte ${extent.position} was damaged on this machine's disk`);
}

/** Resolves to the position of the chunk's bytes in the file. */
export type ChunkPlacer = (digest: Digest, chunk: Uint8Array) => Promise<number>;

export class SnapshotWriter {
  readonly #file: FileHandle;
  readonly #hash = createHash("sha256");
  #bytes = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /** Replaces an existing file. */
  static async create(path: string): Promise<SnapshotWriter> {
    const writer = new SnapshotWriter(await open(path, "w+", 0o600));
    await writer.#write(MAGIC);
    return writer;
  }

  get bytes(): number {
    return this.#bytes;
  }

  async add(kind: SnapshotRecordKind, value: Uint8Array): Promise<void> {
    await this.#record(kind, value);
  }

  /** Lets these chunks be added in any order, one at a time. No other record may be added before the last of them. */
  reserveChunks(manifest: readonly ChunkSummary[]): ChunkPlacer {
    const positions = new Map<Digest, number>();
    let end = this.#bytes;
    for (const { digest, bytes } of manifest) {
      positions.set(digest, end);
      end += RECORD_HEADER_BYTES + bytes;
    }
    /** The chunks after a gap, by the position of their record. They are hashed when the gap has closed. */
    const early = new Map<number, ChunkSummary>();
    return async (digest, chunk) => {
      const position = positions.get(digest);
      assert(position !== undefined, "only reserved chunks are placed");
      if (position === this.#bytes) await this.#record("chunk", chunk);
      else {
        await this.#writeAt(position, recordHeader("chunk", chunk.length));
        await this.#writeAt(position + RECORD_HEADER_BYTES, chunk);
        early.set(position, { digest, bytes: chunk.length });
      }
      for (let next = early.get(this.#bytes); next; next = early.get(this.#bytes)) {
        const extent = { position: this.#bytes + RECORD_HEADER_BYTES, length: next.bytes };
        this.#hash.update(recordHeader("chunk", next.bytes)).update(await readChunkAt(this.#file, extent, next.digest));
        this.#bytes = extent.position + extent.length;
      }
      return position + RECORD_HEADER_BYTES;
    };
  }

  async addRoots(roots: readonly RootOfMember[]): Promise<void> {
    await this.#record("roots", encode(rootsSchema, [...roots]));
  }

  /** Writes the end record. Resolves when the whole file is on disk, to the SHA-256 that it should have. */
  async finish(): Promise<Uint8Array> {
    await this.#record("end", this.#hash.copy().digest());
    await syncFile(this.#file);
    await this.#file.close();
    return this.#hash.digest();
  }

  async abort(): Promise<void> {
    await this.#file.close().catch(() => {});
  }

  async #record(kind: Kind, value: Uint8Array): Promise<void> {
    await this.#write(recordHeader(kind, value.length));
    await this.#write(value);
  }

  async #write(value: Uint8Array): Promise<void> {
    this.#hash.update(value);
    await this.#writeAt(this.#bytes, value);
    this.#bytes += value.length;
  }

  async #writeAt(position: number, value: Uint8Array): Promise<void> {
    let at = 0;
    while (at < value.length) at += (await this.#file.write(value, at, value.length - at, position + at)).bytesWritten;
  }
}

/** `head` is the beginning of a file. @throws QuorateError SNAPSHOT_INVALID */
export function requireMagic(head: Uint8Array): void {
  if (sameBytes(head.subarray(0, MAGIC.length), MAGIC)) return;
  throw snapshotInvalid("it is not a snapshot file (if it is compressed or encrypted, unpack it first)");
}

export class SnapshotReader {
  readonly #file: FileHandle;
  #position = 0;
  #hash: Hash | null = null;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  /** @throws QuorateError SNAPSHOT_INVALID */
  static async open(path: string): Promise<SnapshotReader> {
    const unreadable = (why: string, cause?: unknown): QuorateError =>
      snapshotInvalid(`snapshot ${path} ${why}; specify a file that kv snapshot save wrote`, cause);
    let file: FileHandle;
    try {
      file = await open(path, "r");
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException;
      if (code === "ENOENT") throw unreadable("does not exist", cause);
      throw snapshotInvalid(`snapshot ${path} cannot be read ${systemCause(cause)}`, cause);
    }
    if (!(await file.stat()).isDirectory()) return new SnapshotReader(file);
    await file.close();
    throw unreadable("is a directory");
  }

  /** Always reads from the start. Returns the SHA-256 of the whole file. @throws QuorateError SNAPSHOT_INVALID */
  async *records(): AsyncGenerator<PlacedRecord, Uint8Array> {
    this.#position = 0;
    const hash = createHash("sha256");
    this.#hash = hash;
    requireMagic(await this.#read(MAGIC.length));
    let previous = 0;
    for (;;) {
      const before = hash.copy().digest();
      const { kind, value, index } = await this.#record(previous);
      previous = index;
      if (kind !== "end") {
        yield { kind, bytes: value, position: this.#position - value.length };
        continue;
      }
      if (!sameBytes(value, before)) throw snapshotInvalid("its digest does not match its contents");
      const { bytesRead } = await this.#file.read(Buffer.alloc(1), 0, 1, this.#position);
      if (bytesRead > 0) throw snapshotInvalid("it has extra data after its end");
      return hash.digest();
    }
  }

  /**
   * Reads the records again, without hashing the file. It may have changed since `records`, so the caller must
   * authenticate each record that it uses. @throws QuorateError SNAPSHOT_INVALID
   */
  async *reread(): AsyncGenerator<SnapshotRecord> {
    this.#position = MAGIC.length;
    this.#hash = null;
    for (let next = await this.#record(0); next.kind !== "end"; next = await this.#record(next.index)) {
      yield { kind: next.kind, bytes: next.value };
    }
  }

  /** @throws QuorateError SNAPSHOT_INVALID */
  readSync({ position, length }: Extent): Buffer {
    const buffer = Buffer.allocUnsafe(length);
    if (readSync(this.#file.fd, buffer, 0, length, position) < length) throw snapshotInvalid("it is truncated");
    return buffer;
  }

  async close(): Promise<void> {
    await this.#file.close();
  }

  /** `previous` and `index` are 1-based positions in `RECORDS`, used to check the record order. */
  async #record(previous: number): Promise<{ kind: Kind; value: Uint8Array; index: number }> {
    const at = this.#position;
    const header = await this.#read(RECORD_HEADER_BYTES);
    const index = RECORDS.findIndex((known) => known.code === header[0]) + 1;
    const shape = RECORDS[index - 1];
    const length = header.readUInt32BE(1);
    if (!shape) throw snapshotInvalid(`it has a record of unknown kind ${header[0]} at byte ${at}`);
    if (length > shape.bytesMax)
      throw snapshotInvalid(`it has a ${shape.kind} record with an invalid length of ${length} bytes at byte ${at}`);
    const again = index === previous;
    const skipped = RECORDS.slice(previous, index - 1).some((between) => between.count === "one");
    if (index < previous || (again && shape.count !== "any") || skipped) {
      throw snapshotInvalid(`it has a misplaced ${shape.kind} record at byte ${at}`);
    }
    return { kind: shape.kind, value: await this.#read(length), index };
  }

  async #read(length: number): Promise<Buffer> {
    const buffer = await readAt(this.#file, { position: this.#position, length });
    this.#position += length;
    this.#hash?.update(buffer);
    return buffer;
  }
}
