/**
 * Reads entries directly from table files of LevelDB, without LevelDB. A run is a list of tables in which all keys are in ascending order.
 * The files are read piece by piece, and only one file is open at a time.
 */
import { type FileHandle, open } from "node:fs/promises";
import { type BlockHandle, blockIn, footerOf, handlesIn, TABLE_FOOTER_BYTES, TRAILER_BYTES } from "./tables.ts";

/**
 * The largest number of bytes for one read. While the replica serves clients, each read has to wait for its turn on the event loop. So a
 * few large reads are faster than many small ones.
 */
const PIECE_BYTES_MAX = 512 * 1024;
/** The length of the mark that follows every key: a u8 type and a u56 sequence number, little-endian. */
const MARK_BYTES = 8;
const DELETION = 0;

/** The blocks of a table, sorted by key. For each block, `highest` has a key that is not lower than any key of the block. */
interface TableIndex {
  readonly blocks: readonly BlockHandle[];
  readonly highest: readonly Buffer[];
}

/** A table file, with data that is kept from an earlier read. */
export interface Table {
  readonly path: string;
  /** No key in the table is higher than this one. */
  highest?: Buffer | undefined;
  /**
   * The index of the table. It is kept for the last table that was read and for its neighbours, because the next range often begins there.
   */
  index?: TableIndex | undefined;
}

export class TableRun {
  /** The position of the run in the order in which LevelDB searches for a key. It searches runs with lower positions first. */
  readonly place: number;
  readonly #tables: readonly Table[];
  readonly #from: Uint8Array;
  readonly #to: Uint8Array | null;
  #next = 0;
  #file: FileHandle | null = null;
  #blocks: readonly BlockHandle[] = [];
  /** In the open table, the blocks from number `#block` to `#blocksEnd` - 1 are not read yet. */
  #block = 0;
  #blocksEnd = 0;
  /** True if no later block, in this table or in the next ones, can have an entry of the range. */
  #last = false;
  /** The bytes of the blocks that were read last. */
  #piece: Buffer = Buffer.alloc(0);
  #inPiece: readonly BlockHandle[] = [];
  #inPieceAt = 0;
  #pieceAt = 0;
  #at = 0;
  #end = 0;
  /**
   * The key of the previous entry, with the mark that follows it (`MARK_BYTES`). It is needed to read the next key, because a table stores
   * only the difference between two consecutive keys.
   */
  #marked = Buffer.alloc(256);
  /** The current entry, which is one version of its key. */
  key: Buffer = Buffer.alloc(0);
  sequence = 0;
  deleted = false;
  value: Buffer = Buffer.alloc(0);

  /** Prepares to read the entries with from <= key < to. If `to` is null, the range has no end. */
  constructor(tables: readonly Table[], range: { from: Uint8Array; to: Uint8Array | null; place: number }) {
    this.#tables = tables;
    this.#from = range.from;
    this.#to = range.to;
    this.place = range.place;
  }

  /** Returns the position of the open table in the run. */
  get table(): number {
    return this.#next;
  }

  /** Goes to the next entry in the blocks that were read. Returns false if there is none. Then the caller must call `read`. */
  step(): boolean {
    while (this.#at >= this.#end) {
      const block = this.#inPiece[this.#inPieceAt++];
      if (!block) return false;
      const start = block.offset - this.#pieceAt;
      const contents = blockIn(this.#piece, { offset: start, size: block.size });
      this.#at = start;
      this.#end = start + contents.length - 4 - 4 * contents.readUInt32LE(contents.length - 4);
    }
    this.#parse();
    return true;
  }

  /** Reads the next blocks. Returns false at the end of the run. @throws RangeError if the file is not a valid table */
  async read(): Promise<boolean> {
    while (this.#block === this.#blocksEnd) {
      await this.close();
      const table = this.#last ? undefined : this.#tables[this.#next++];
      if (!table) return false;
      if (table.highest && Buffer.compare(table.highest, this.#from) < 0) continue;
      await this.#open(table);
    }
    const first = this.#blocks[this.#block] as BlockHandle;
    let next = this.#block + 1;
    while (next < this.#blocksEnd && endOf(this.#blocks[next] as BlockHandle) - first.offset <= PIECE_BYTES_MAX) next++;
    this.#inPiece = this.#blocks.slice(this.#block, next);
    this.#inPieceAt = 0;
    this.#block = next;
    this.#pieceAt = first.offset;
    this.#piece = await this.#bytes(first.offset, endOf(this.#inPiece.at(-1) as BlockHandle) - first.offset);
    return true;
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = null;
  }

  /** Opens a table, and finds the blocks that may have entries of the range. */
  async #open(table: Table): Promise<void> {
    this.#file = await open(table.path, "r");
    const { blocks, highest } = table.index ?? (await this.#indexOf(table));
    this.#blocks = blocks;
    this.#block = firstAtOrAbove(highest, this.#from);
    const lastBlock = this.#to ? firstAtOrAbove(highest, this.#to) : blocks.length;
    // The index has one key for each block. This key is at least as high as all keys of the block. For the last block, it may even be
    // higher than the first keys of the next table. So if the range ends in the last block, the next table may have keys of the range, too.
    this.#last = lastBlock < blocks.length - 1;
    this.#blocksEnd = Math.max(this.#block, Math.min(blocks.length, lastBlock + 1));
  }

  async #indexOf(table: Table): Promise<TableIndex> {
    const { size } = (await this.#file?.stat()) ?? { size: 0 };
    const { index } = footerOf(await this.#bytes(size - TABLE_FOOTER_BYTES, TABLE_FOOTER_BYTES));
    const bytes = await this.#bytes(index.offset, endOf(index) - index.offset);
    const blocks: BlockHandle[] = [];
    const highest: Buffer[] = [];
    for (const { key, handle } of handlesIn(blockIn(bytes, { offset: 0, size: index.size }))) {
      blocks.push(handle);
      highest.push(key.subarray(0, key.length - MARK_BYTES));
    }
    const at = this.#next - 1;
    for (const [place, other] of this.#tables.entries()) if (Math.abs(place - at) > 1) other.index = undefined;
    table.index = { blocks, highest };
    table.highest = Buffer.from(highest.at(-1) ?? []);
    return table.index;
  }

  async #bytes(offset: number, length: number): Promise<Buffer> {
    const buffer = Buffer.allocUnsafeSlow(length);
    for (let read = 0; read < length; ) {
      const { bytesRead } = (await this.#file?.read(buffer, read, length - read, offset + read)) ?? { bytesRead: 0 };
      if (bytesRead === 0) throw new RangeError("table cut off");
      read += bytesRead;
    }
    return buffer;
  }

  #parse(): void {
    const piece = this.#piece;
    const shared = this.#varint();
    const unshared = this.#varint();
    const valueBytes = this.#varint();
    const length = shared + unshared;
    if (length > this.#marked.length) {
      const grown = Buffer.alloc(2 * length);
      this.#marked.copy(grown);
      this.#marked = grown;
    }
    const marked = this.#marked;
    for (let at = shared, from = this.#at; at < length; at++, from++) marked[at] = piece[from] as number;
    const keyBytes = length - MARK_BYTES;
    const key = Buffer.allocUnsafe(keyBytes);
    for (let at = 0; at < keyBytes; at++) key[at] = marked[at] as number;
    this.key = key;
    this.deleted = marked[keyBytes] === DELETION;
    this.sequence = marked.readUIntLE(keyBytes + 1, 6) + (marked[keyBytes + 7] as number) * 2 ** 48;
    this.#at += unshared;
    this.value = piece.subarray(this.#at, this.#at + valueBytes);
    this.#at += valueBytes;
  }

  #varint(): number {
    const byte = this.#piece[this.#at++] as number;
    if (byte < 128) return byte;
    let value = byte & 0x7f;
    for (let scale = 128; ; scale *= 128) {
      const more = this.#piece[this.#at++] as number;
      value += (more & 0x7f) * scale;
      if (!(more >= 128)) return value;
    }
  }
}

/**
 * Returns the position of the first key that is not lower than `key`. Returns the number of keys if all are lower. `keys` must be in
 * ascending order.
 */
function firstAtOrAbove(keys: readonly Buffer[], key: Uint8Array): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (Buffer.compare(keys[middle] as Buffer, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function endOf({ offset, size }: BlockHandle): number {
  return offset + size + TRAILER_BYTES;
}
