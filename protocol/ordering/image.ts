/**
 * The *image* of a state is its entries in key order, in chunks, and the *root* is one digest over it (protocol section
 * 6, "Image and root"). The root depends only on the entries and the instance, so all replicas compute the same.
 *
 * Chunking is content-defined: a changed entry does not affect distant chunks, so most chunks of one checkpoint are
 * reused in the next.
 */
import type { Digest } from "../base/bytes.ts";
import { decoded, isRejection, Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, CHUNK_BYTES_TARGET, CHUNK_ENTRIES_MAX, CHUNKS_MAX } from "../base/limits.ts";
import type { Position } from "../base/position.ts";
import type { Crypto } from "../crypto/contract.ts";
import { type View, writeTag } from "./view.ts";

/** The format number is hashed into the root. */
export const IMAGE_FORMAT = 1;

/** The input of the root digest. The *manifest* lists all chunks. */
export interface ImageHeader extends Position {
  readonly chunks: number;
  /** Total size of all chunks. */
  readonly bytes: number;
  readonly manifest: Digest;
}

export interface ChunkSummary {
  readonly digest: Digest;
  readonly bytes: number;
}

/** Greater than every key of a state, because each key begins with the letter of its name space. */
export const KEYS_END = "\u00ff";
export const ALL_KEYS = { from: "", to: KEYS_END } as const;

const ENTRY_HEADER_BYTES = 8;
/** Once large enough, a chunk ends at a key whose hash has zeros in these bits (1 in 512). */
const CUT_MASK = 511;

/** The FNV-1a hash. */
function cutHash(key: string): number {
  let hash = 0x811c_9dc5;
  for (let index = 0; index < key.length; index++) hash = Math.imul(hash ^ key.charCodeAt(index), 0x0100_0193);
  return (hash ^ (hash >>> 15)) >>> 0;
}

/** Takes entries in key order. An entry is u32 key length, key, u32 value length, value. */
export class ChunkBuilder {
  readonly #writer = new Writer(CHUNK_BYTES_TARGET + 64 * 1024, 2 * CHUNK_BYTES_TARGET);
  #bytes = 0;
  #entries = 0;
  #firstKey = "";

  get firstKey(): string {
    return this.#firstKey;
  }

  /** Returns true if the chunk ends here. Then call `take` before the next `add`. */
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

  /** The current chunk, valid until the next `add`, or null if it is empty. Begins a new one. */
  take(): Uint8Array | null {
    if (this.#bytes === 0) return null;
    this.#bytes = 0;
    return this.#writer.view();
  }
}

/** Values share the memory of `chunk`. @throws Malformed, also if the keys are not ascending */
export function decodeChunk(chunk: Uint8Array): (readonly [key: string, value: Uint8Array])[] {
  const reader = new Reader(chunk);
  const entries: (readonly [string, Uint8Array])[] = [];
  let previous: string | null = null;
  while (reader.left > 0) {
    const keyBytes = reader.u32();
    if (keyBytes > CHUNK_BYTES_MAX) throw new Malformed("TOO_LONG");
    const key = reader.rawLatin1(keyBytes);
    if (previous !== null && key <= previous) throw new Malformed("CHUNK_ORDER");
    // No root would cover such an entry, so it could be installed unconfirmed.
    if (key >= KEYS_END) throw new Malformed("CHUNK_KEY");
    if (entries.length >= CHUNK_ENTRIES_MAX) throw new Malformed("CHUNK_ENTRIES");
    entries.push([key, reader.bytes(CHUNK_BYTES_MAX)]);
    previous = key;
  }
  if (entries.length === 0) throw new Malformed("CHUNK_EMPTY");
  return entries;
}

/** The digest (32 bytes) and the size (u32) of each chunk. */
export function encodeManifest(chunks: readonly ChunkSummary[]): Uint8Array {
  const writer = new Writer(36 * chunks.length + 1);
  for (const { digest, bytes } of chunks) writer.rawLatin1(digest).u32(bytes);
  return writer.finish();
}

/** @throws Malformed */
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

/** Decodes the manifest of this header. @throws Malformed, whose code says how the two contradict each other */
export function checkManifest(crypto: Crypto, header: ImageHeader, manifest: Uint8Array): ChunkSummary[] {
  if (crypto.sha256(manifest) !== header.manifest) throw new Malformed("MANIFEST_DIGEST");
  const chunks = decoded(() => decodeManifest(manifest));
  if (isRejection(chunks)) throw new Malformed("MANIFEST_MALFORMED");
  const bytes = chunks.reduce((sum, chunk) => sum + chunk.bytes, 0);
  if (chunks.length !== header.chunks || bytes !== header.bytes) throw new Malformed("MANIFEST_SIZE");
  // No two chunks of a correct manifest are equal, because keys are strictly ascending.
  if (new Set(chunks.map((chunk) => chunk.digest)).size !== chunks.length) throw new Malformed("MANIFEST_TWICE");
  return chunks;
}

export function imageHeader(crypto: Crypto, place: Position, chunks: readonly ChunkSummary[]): ImageHeader {
  const { instance, digest, timestampMs } = place;
  const bytes = chunks.reduce((sum, chunk) => sum + chunk.bytes, 0);
  const manifest = crypto.sha256(encodeManifest(chunks));
  return { instance, digest, timestampMs, chunks: chunks.length, bytes, manifest };
}

export function rootOf(crypto: Crypto, view: View, header: ImageHeader): Digest {
  const writer = writeTag(new Writer(256), "quorate/image/1", view.cluster).u32(IMAGE_FORMAT).rawLatin1(view.digest);
  writer.u53(header.instance).rawLatin1(header.digest).u53(header.timestampMs);
  return crypto.sha256(writer.u32(header.chunks).u53(header.bytes).rawLatin1(header.manifest).view());
}

/** The bytes that a member signs to confirm that its state had this root after this instance. */
export function rootStatement(
  cluster: Digest,
  statement: { readonly view: number; readonly instance: number; readonly root: Digest },
): Uint8Array {
  const writer = writeTag(new Writer(128), "quorate/root/1", cluster).u32(statement.view).u53(statement.instance);
  return writer.rawLatin1(statement.root).finish();
}
