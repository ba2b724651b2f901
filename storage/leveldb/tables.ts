/**
 * Checks the block checksums of LevelDB's table files (`*.ldb`). LevelDB does not check them when it reads, because classic-level does not
 * offer the option `verify_checksums`. One wrong bit in a stored key can hide an entry, or make an old version of an entry visible again. A
 * wrong bit in a *filter*, which says which keys a table may have, can do the same. The digests in the values cannot show this. A wrong bit
 * can also cause an assertion in LevelDB to fail, which ends the process.
 *
 * @see https://github.com/google/leveldb/blob/main/doc/table_format.md
 */

export const TABLE_FOOTER_BYTES = 48;
const HANDLES_BYTES = 40;
const MAGIC = Buffer.from("57fb808b247547db", "hex");
/** The length of the data after every block: the compression type, and a masked CRC-32C of content and type. */
export const TRAILER_BYTES = 5;
const MASK_DELTA = 0xa282_ead8;

/** Returns the file name of a table with this number. */
export function tableName(number: number): string {
  return `${String(number).padStart(6, "0")}.ldb`;
}

const CRC_TABLES = crcTables();

function crcTables(): readonly Uint32Array[] {
  const first = new Uint32Array(256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f6_3b78 : crc >>> 1;
    first[byte] = crc;
  }
  const tables = [first];
  for (let index = 1; index < 8; index++) {
    const below = tables[index - 1] as Uint32Array;
    tables.push(below.map((crc) => (crc >>> 8) ^ (first[crc & 0xff] as number)));
  }
  return tables;
}

/** Computes the CRC-32C (Castagnoli), eight bytes in each step. */
export function crc32c(bytes: Uint8Array): number {
  type Table = Uint32Array;
  const [t0, t1, t2, t3, t4, t5, t6, t7] = CRC_TABLES as [Table, Table, Table, Table, Table, Table, Table, Table];
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let crc = -1;
  let at = 0;
  for (; at + 8 <= bytes.length; at += 8) {
    crc ^= view.getInt32(at, true);
    const next = view.getInt32(at + 4, true);
    crc =
      (t7[crc & 0xff] as number) ^
      (t6[(crc >>> 8) & 0xff] as number) ^
      (t5[(crc >>> 16) & 0xff] as number) ^
      (t4[crc >>> 24] as number) ^
      (t3[next & 0xff] as number) ^
      (t2[(next >>> 8) & 0xff] as number) ^
      (t1[(next >>> 16) & 0xff] as number) ^
      (t0[next >>> 24] as number);
  }
  for (; at < bytes.length; at++) crc = (crc >>> 8) ^ (t0[(crc ^ (bytes[at] as number)) & 0xff] as number);
  return ~crc >>> 0;
}

/** The position of a block in its file. */
export interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/** Reads the little-endian varints and byte strings of LevelDB. @throws RangeError when a read goes beyond the end of the input */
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

  /** Reads a length, and then this number of bytes. */
  bytes(): Buffer {
    const length = this.varint();
    this.at += length;
    if (this.at > this.#bytes.length) throw new RangeError("bytes cut off");
    return this.#bytes.subarray(this.at - length, this.at);
  }

  handle(): BlockHandle {
    return { offset: this.varint(), size: this.varint() };
  }
}

/** Returns true if `stored` is the checksum of these bytes. LevelDB stores checksums in a masked form. */
export function checksumHolds(stored: number, bytes: Uint8Array): boolean {
  const rotated = (stored - MASK_DELTA) >>> 0;
  return crc32c(bytes) === ((rotated >>> 17) | (rotated << 15)) >>> 0;
}

/** Returns the content of a block. @throws RangeError if its checksum is wrong */
export function blockIn(bytes: Buffer, { offset, size }: BlockHandle): Buffer {
  const end = offset + size;
  if (end + TRAILER_BYTES > bytes.length) throw new RangeError("block beyond the file");
  if (!checksumHolds(bytes.readUInt32LE(end + 1), bytes.subarray(offset, end + 1))) throw new RangeError("checksum");
  return bytes.subarray(offset, end);
}

/**
 * Returns the entries of a block that lists other blocks: the index block lists the data blocks of a table, and the metaindex block lists
 * its filters. In these blocks, every key is stored completely, and not as the difference from the previous key.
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

/** Decodes the footer of a table. @throws RangeError if the bytes are not a footer */
export function footerOf(footer: Buffer): { readonly meta: BlockHandle; readonly index: BlockHandle } {
  if (!footer.subarray(-MAGIC.length).equals(MAGIC)) throw new RangeError("no table");
  const cursor = new Cursor(footer.subarray(0, HANDLES_BYTES));
  return { meta: cursor.handle(), index: cursor.handle() };
}

/** Returns false if a block of an uncompressed table does not match its checksum, or if the file is not a complete table. */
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
