/** The chunks of an image in a temporary file. They are sorted already, so a sparse index replaces a database. */
import { readSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { countBefore } from "../../protocol/base/binary-search.ts";
import { copyOf } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { readU32 } from "../../protocol/base/layout.ts";
import { CHUNK_BYTES_MAX } from "../../protocol/base/limits.ts";
import { decodeChunk } from "../../protocol/ordering/image.ts";

export type Entry = readonly [key: string, value: Uint8Array];

/** A *block* is what `get` reads. It is longer with long keys, so that the index stays small. */
const BLOCK = { bytes: 2_048, bytesPerKeyByte: 32 } as const;
const LENGTH_BYTES = 4;

export class ImageFile {
  readonly #file: FileHandle;
  readonly #chunks: { readonly lastKey: string; readonly offset: number; readonly bytes: number }[] = [];
  /** The first key and the offset of each block. No block spans two chunks. */
  readonly #firstKeys: string[] = [];
  readonly #offsets: number[] = [];
  readonly #block = Buffer.allocUnsafeSlow(CHUNK_BYTES_MAX);
  #bytes = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  static async create(path: string): Promise<ImageFile> {
    return new ImageFile(await open(path, "wx+", 0o600));
  }

  /** `entries` is the decoded chunk. Its keys must be above all earlier ones. */
  async append(chunk: Uint8Array, entries: readonly Entry[]): Promise<void> {
    await this.#file.writeFile(chunk);
    this.#chunks.push({ lastKey: entries.at(-1)?.[0] ?? "", offset: this.#bytes, bytes: chunk.length });
    let blockOffset = Number.NEGATIVE_INFINITY;
    for (const { 0: key, 1: value } of entries) {
      if (this.#bytes - blockOffset >= BLOCK.bytes + BLOCK.bytesPerKeyByte * key.length) {
        blockOffset = this.#bytes;
        this.#firstKeys.push(key);
        this.#offsets.push(blockOffset);
      }
      this.#bytes += 2 * LENGTH_BYTES + key.length + value.length;
    }
  }

  get(key: string): Uint8Array | undefined {
    const next = countBefore(this.#firstKeys, (first) => first <= key);
    if (next === 0) return undefined;
    const offset = this.#offsets[next - 1] as number;
    const length = (this.#offsets[next] ?? this.#bytes) - offset;
    requireLength(readSync(this.#file.fd, this.#block, 0, length, offset), length);
    return findValue(key, this.#block, length);
  }

  /** The entries from the key `from` on. No page is empty. */
  async *pages(from: string): AsyncGenerator<Entry[]> {
    const chunks = this.#chunks.filter(({ lastKey }) => lastKey >= from);
    for (const [at, { offset, bytes }] of chunks.entries()) {
      const { buffer, bytesRead } = await this.#file.read(Buffer.allocUnsafeSlow(bytes), 0, bytes, offset);
      requireLength(bytesRead, bytes);
      const page = decodeChunk(buffer);
      yield at === 0 ? page.filter(([key]) => key >= from) : page;
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

/** `block` has whole entries of a chunk. */
export function findValue(key: string, block: Buffer, length: number): Uint8Array | undefined {
  for (let at = 0; at < length;) {
    const keyBytes = readU32(block, at);
    const keyAt = at + LENGTH_BYTES;
    const valueAt = keyAt + keyBytes + LENGTH_BYTES;
    at = valueAt + readU32(block, keyAt + keyBytes);
    let isEqual = keyBytes === key.length;
    // Backwards, because neighbours share a prefix.
    for (let each = keyBytes - 1; isEqual && each >= 0; each--) isEqual = block[keyAt + each] === key.charCodeAt(each);
    if (isEqual) return copyOf(block.subarray(valueAt, at));
  }
  return undefined;
}

function requireLength(read: number, expected: number): void {
  if (read === expected) return;
  throw new QuorateError("STORAGE_FAILED", "the temporary copy of the snapshot is truncated; try again", {
    store: "scratch",
  });
}
