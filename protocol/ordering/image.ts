/**
 * The image of a state has all entries in key order, divided into chunks. The *root* is one digest over the whole image (protocol
 * section 6, "Image and root"). The root depends only on the entries and the instance of the state. So every replica computes the same root
 * at the same instance.
 *
 * The end of a chunk depends only on the keys near it. So a changed entry does not change the chunks that are far from this entry. A
 * replica that has fetched chunks of one checkpoint can use most of them for the next checkpoint.
 */
import { type Digest, latin1 } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, CHUNK_BYTES_TARGET, CHUNK_ENTRIES_MAX, CHUNKS_MAX } from "../base/limits.ts";
import type { Position } from "../base/position.ts";
import type { Crypto } from "../crypto/contract.ts";
import { type View, writeTag } from "./view.ts";

/** The version of the image format. The root is also computed from this number. */
export const IMAGE_FORMAT = 1;

/**
 * The data from which a root is computed: the instance with its history digest and time, and the digest of the manifest, which lists all
 * chunks.
 */
export interface ImageHeader extends Position {
  readonly chunks: number;
  /** The total size of all chunks. */
  readonly bytes: number;
  /** SHA-256 of the manifest. */
  readonly manifest: Digest;
}

export interface ChunkSummary {
  /** SHA-256 of the chunk. */
  readonly digest: Digest;
  readonly bytes: number;
}

const ENTRY_HEADER_BYTES = 8;
/**
 * When a chunk is long enough, it ends after the next key whose hash has only zeros in these bits. On average, one key in 512 has such a
 * hash.
 */
const CUT_MASK = 511;

/** Returns the FNV-1a hash of the characters of a latin1 string. */
function cutHash(key: string): number {
  let hash = 0x811c_9dc5;
  for (let index = 0; index < key.length; index++) hash = Math.imul(hash ^ key.charCodeAt(index), 0x0100_0193);
  return (hash ^ (hash >>> 15)) >>> 0;
}

/**
 * Divides entries into chunks. The caller adds the entries in key order. An entry is encoded as u32 key length, key, u32 value length,
 * value.
 */
export class ChunkBuilder {
  readonly #writer = new Writer(CHUNK_BYTES_TARGET + 64 * 1024, 2 * CHUNK_BYTES_TARGET);
  #bytes = 0;
  #entries = 0;
  #firstKey = "";

  /** The key of the first entry in the current chunk. */
  get firstKey(): string {
    return this.#firstKey;
  }

  /** Adds an entry. Returns true if the chunk ends after it. Then the caller must call `take` before the next `add`. */
  add(key: string, value: Uint8Array): boolean {
    if (this.#bytes === 0) {
      this.#writer.reset();
      this.#entries = 0;
      this.#firstKey = key;
    }
    this.#writer.u32(key.length).rawLatin1(key).bytes(value);
    this.#bytes += ENTRY_HEADER_BYTES + key.length + value.length;
    if (++this.#entries >= CHUNK_ENTRIES_MAX) return true;
    if (this.#bytes < CHUNK_BYTES_MIN) return false;
    return this.#bytes >= CHUNK_BYTES_TARGET || (cutHash(key) & CUT_MASK) === 0;
  }

  /**
   * Returns the current chunk and begins a new one. The result is valid until the next `add`. Returns null if no entry was added since the
   * last call of `take`.
   */
  take(): Uint8Array | null {
    if (this.#bytes === 0) return null;
    this.#bytes = 0;
    return this.#writer.view();
  }
}

/**
 * Decodes the entries of a chunk. Values are not copied: they share the memory of `chunk`.
 * @throws Malformed, also if the keys are not in ascending order
 */
export function decodeChunk(chunk: Uint8Array): (readonly [key: string, value: Uint8Array])[] {
  const reader = new Reader(chunk);
  const entries: (readonly [string, Uint8Array])[] = [];
  let previous: string | null = null;
  while (reader.left > 0) {
    const key = latin1(reader.bytes(CHUNK_BYTES_MAX));
    if (previous !== null && key <= previous) throw new Malformed("CHUNK_ORDER");
    if (entries.length >= CHUNK_ENTRIES_MAX) throw new Malformed("CHUNK_ENTRIES");
    entries.push([key, reader.bytes(CHUNK_BYTES_MAX)]);
    previous = key;
  }
  if (entries.length === 0) throw new Malformed("CHUNK_EMPTY");
  return entries;
}

/** Encodes the manifest, which has the digest (32 bytes) and the size (u32) of each chunk. */
export function encodeManifest(chunks: readonly ChunkSummary[]): Uint8Array {
  const writer = new Writer(36 * chunks.length + 1);
  for (const { digest, bytes } of chunks) writer.rawLatin1(digest).u32(bytes);
  return writer.finish();
}

/** Decodes the manifest, which has the digest and the size of each chunk. @throws Malformed */
export function decodeManifest(bytes: Uint8Array): ChunkSummary[] {
  const reader = new Reader(bytes);
  const chunks: ChunkSummary[] = [];
  while (reader.left > 0) {
    const digest: Digest = reader.rawLatin1(32);
    const size = reader.u32();
    if (size === 0 || size > CHUNK_BYTES_MAX || chunks.length >= CHUNKS_MAX) throw new Malformed("MANIFEST");
    chunks.push({ digest, bytes: size });
  }
  return chunks;
}

/** Returns the header of an image with these chunks. */
export function imageHeader(crypto: Crypto, place: Position, chunks: readonly ChunkSummary[]): ImageHeader {
  const { instance, digest, timestampMs } = place;
  const bytes = chunks.reduce((sum, chunk) => sum + chunk.bytes, 0);
  const manifest = crypto.sha256(encodeManifest(chunks));
  return { instance, digest, timestampMs, chunks: chunks.length, bytes, manifest };
}

/** Computes the root from the cluster, the view, the format and the whole header. */
export function rootOf(crypto: Crypto, view: View, header: ImageHeader): Digest {
  const writer = writeTag(new Writer(256), "quorate/image/1", view.cluster).u32(IMAGE_FORMAT).rawLatin1(view.digest);
  writer.u53(header.instance).rawLatin1(header.digest).u53(header.timestampMs);
  return crypto.sha256(writer.u32(header.chunks).u53(header.bytes).rawLatin1(header.manifest).view());
}

/** Returns the bytes that a member signs to confirm that its state had this root after this instance. */
export function rootStatement(
  cluster: Digest,
  statement: { readonly view: number; readonly instance: number; readonly root: Digest },
): Uint8Array {
  const writer = writeTag(new Writer(128), "quorate/root/1", cluster).u32(statement.view).u53(statement.instance);
  return writer.rawLatin1(statement.root).finish();
}
