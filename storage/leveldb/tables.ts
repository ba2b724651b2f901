/**
 * Checks the block checksums of LevelDB's tables (`*.ldb`), because classic-level does not offer `verify_checksums`. A
 * bit flip in a key or a Bloom filter can hide an entry or expose an old version, which value digests cannot detect. It
 * can also abort the process in a LevelDB assertion.
 *
 * @see https://github.com/google/leveldb/blob/main/doc/table_format.md
 */

export const TABLE_FOOTER_BYTES = 48;
const HANDLES_BYTES = 40;
const MAGIC = Buffer.from("57fb808b247547db", "hex");
/** Each block's trailer holds the compression type, and a masked CRC-32C of content and type. */
export const TRAILER_BYTES = 5;
const MASK_DELTA = 0xa282_ead8;

export function tableName(number: number): string {
  return `${String(number).padStart(6, "0")}.ldb`;
}

/** Sixteen tables of 256 numbers. Table n has the CRC of a byte followed by n zero bytes. */
const CRC_TABLES = crcTables();

function crcTables(): Int32Array {
  const tables = new Int32Array(16 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f6_3b78 : crc >>> 1;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const below = tables[at - 256] as number;
    tables[at] = (below >>> 8) ^ (tables[below & 0xff] as number);
  }
  return tables;
}

/** The CRC of a little-endian word followed by `zeros` zero bytes. */
function crcOfWord(word: number, zeros: number): number {
  const table = 256 * zeros;
  return (
    (CRC_TABLES[table + 768 + (word & 0xff)] as number) ^
    (CRC_TABLES[table + 512 + ((word >>> 8) & 0xff)] as number) ^
    (CRC_TABLES[table + 256 + ((word >>> 16) & 0xff)] as number) ^
    (CRC_TABLES[table + (word >>> 24)] as number)
  );
}

/** CRC-32C (Castagnoli), by slicing-by-16. Startup runs it over all tables. */
export function crc32c(bytes: Uint8Array): number {
  const { length } = bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, length);
  let crc = -1;
  let at = 0;
  for (; at + 16 <= length; at += 16) {
    crc =
      crcOfWord(view.getInt32(at + 12, true), 0) ^
      crcOfWord(view.getInt32(at + 8, true), 4) ^
      crcOfWord(view.getInt32(at + 4, true), 8) ^
      crcOfWord(view.getInt32(at, true) ^ crc, 12);
  }
  for (; at < length; at++) crc = (crc >>> 8) ^ (CRC_TABLES[(crc ^ (bytes[at] as number)) & 0xff] as number);
  return ~crc >>> 0;
}

export interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/** Reads LevelDB's varints and byte strings. @throws RangeError beyond the end of the input */
export class Cursor {
  readonly #bytes: Buffer;
  at: number;

  constructor(bytes: Buffer, at = 0) {
    this.#bytes = bytes;
    this.at = at;
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 53; scale *= 128) {
      const byte = this.#bytes.readUInt8(this.at++);
      value += (byte & 0x7f) * scale;
      if (byte < 128) return value;
    }
    throw new RangeError("varint too long");
  }

  bytes(): Buffer {
    const length = this.varint();
    this.at += length;
    if (this.at > this.#bytes.length) throw new RangeError("bytes truncated");
    return this.#bytes.subarray(this.at - length, this.at);
  }

  handle(): BlockHandle {
    return { offset: this.varint(), size: this.varint() };
  }
}

/** `stored` is in LevelDB's masked form. */
export function checksumHolds(stored: number, bytes: Uint8Array): boolean {
  const rotated = (stored - MASK_DELTA) >>> 0;
  return crc32c(bytes) === ((rotated >>> 17) | (rotated << 15)) >>> 0;
}

/** The content of a block. @throws RangeError if its checksum is wrong */
export function blockIn(bytes: Buffer, { offset, size }: BlockHandle): Buffer {
  const end = offset + size;
  if (end + TRAILER_BYTES > bytes.length) throw new RangeError("block beyond the end of the file");
  if (!checksumHolds(bytes.readUInt32LE(end + 1), bytes.subarray(offset, end + 1))) throw new RangeError("checksum");
  return bytes.subarray(offset, end);
}

/**
 * The entries of the index block (data blocks) or the metaindex block (filters). Their keys have no prefix compression.
 * @throws RangeError
 */
export function* handlesIn(block: Buffer): Iterable<{ readonly key: Buffer; readonly handle: BlockHandle }> {
  const end = block.length - 4 - 4 * block.readUInt32LE(block.length - 4);
  const cursor = new Cursor(block);
  while (cursor.at < end) {
    cursor.varint();
    const keyBytes = cursor.varint();
    const valueBytes = cursor.varint();
    const key = block.subarray(cursor.at, cursor.at + keyBytes);
    cursor.at += keyBytes;
    yield { key, handle: new Cursor(block, cursor.at).handle() };
    cursor.at += valueBytes;
  }
}

/** @throws RangeError */
export function footerOf(footer: Buffer): { readonly meta: BlockHandle; readonly index: BlockHandle } {
  if (!footer.subarray(-MAGIC.length).equals(MAGIC)) throw new RangeError("no table");
  const cursor = new Cursor(footer.subarray(0, HANDLES_BYTES));
  return { meta: cursor.handle(), index: cursor.handle() };
}

/** Whether an uncompressed table is complete, and all its blocks match their checksums. */
export function tableIntact(file: Buffer): boolean {
  if (file.length < TABLE_FOOTER_BYTES) return false;
  const blocks = file.subarray(0, -TABLE_FOOTER_BYTES);
  try {
    const { meta, index } = footerOf(file.subarray(-TABLE_FOOTER_BYTES));
    for (const { handle } of handlesIn(blockIn(blocks, meta))) blockIn(blocks, handle);
    for (const { handle } of handlesIn(blockIn(blocks, index))) blockIn(blocks, handle);
    return true;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}
