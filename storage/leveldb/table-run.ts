/**
 * Reads entries directly from LevelDB's table files. A *run* is a list of tables whose keys ascend. Only one file is
 * open at a time.
 */
import { type FileHandle, open } from "node:fs/promises";
import { countBefore } from "../../protocol/base/binary-search.ts";
import { ByteView } from "../../protocol/base/bytes.ts";
import { type BlockHandle, blockIn, footerOf, handlesIn, TABLE_FOOTER_BYTES, TRAILER_BYTES } from "./tables.ts";

/**
 * The maximum size of one read. Under load each read waits for a pass of the event loop, so fewer, larger reads are
 * faster.
 */
const PIECE_BYTES_MAX = 512 * 1024;
/** The *mark* after every key: a u8 type and a u56 sequence number, little-endian. */
const MARK_BYTES = 8;
const DELETION = 0;
const KEY_POOL_BYTES = 8_192;

/** The blocks of a table in key order, and an upper bound for each block's keys. */
interface TableIndex {
  readonly blocks: readonly BlockHandle[];
  readonly highest: readonly Buffer[];
}

/** A table file, with metadata cached by earlier reads. */
export interface Table {
  readonly path: string;
  highest?: Uint8Array | undefined;
  /**
   * The table's block index. Cached for the last table read and its neighbours, because the next range often begins
   * there.
   */
  index?: TableIndex | undefined;
}

/** Consecutive blocks that are read at once. */
interface Piece {
  readonly blocks: readonly BlockHandle[];
  readonly offset: number;
  readonly bytes: Promise<Buffer>;
}

export class TableRun {
  /** The run's position in LevelDB's search order. */
  readonly place: number;
  readonly #tables: readonly Table[];
  readonly #from: Uint8Array;
  readonly #to: Uint8Array | null;
  #next = 0;
  #file: FileHandle | null = null;
  #blocks: readonly BlockHandle[] = [];
  /** The range of the open table's unread blocks. */
  #block = 0;
  #blocksEnd = 0;
  /** True if no later block of the run can have an entry of the range. */
  #last = false;
  /** The open table, once its last block was read. */
  #readToEnd: Table | undefined;
  /** The piece that begins at `#block`. It is read while the caller works on the current one. */
  #ahead: Piece | null = null;
  #piece: Buffer = Buffer.alloc(0);
  /** The memory of `#piece`, which begins at its offset 0. */
  #pieceMemory = this.#piece.buffer;
  /** Keys are cut from the end of this pool, which is faster than Node's. */
  #keyPool = new ArrayBuffer(0);
  #keyPoolLeft = 0;
  #inPiece: readonly BlockHandle[] = [];
  #inPieceAt = 0;
  #pieceAt = 0;
  #at = 0;
  #end = 0;
  /** The previous key with its mark, because tables use prefix compression. */
  #marked = Buffer.alloc(256);
  /** The current entry: one version of its key. */
  key: Buffer = Buffer.alloc(0);
  sequence = 0;
  deleted = false;
  value: Buffer = Buffer.alloc(0);

  /** Reads the entries with from <= key < to. A null `to` means no upper bound. */
  constructor(tables: readonly Table[], range: { from: Uint8Array; to: Uint8Array | null; place: number }) {
    this.#tables = tables;
    this.#from = range.from;
    this.#to = range.to;
    this.place = range.place;
  }

  get table(): number {
    return this.#next;
  }

  /** Goes to the next entry. If it returns false, the caller must `read`. */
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

  /** Reads the next blocks; false at the end of the run. @throws RangeError for an invalid table */
  async read(): Promise<boolean> {
    while (this.#block === this.#blocksEnd) {
      // Remember the actual last key, because LevelDB shortens a table's last bound, often too much to skip the table
      // later.
      if (this.#readToEnd) this.#readToEnd.highest = new Uint8Array(this.key);
      this.#readToEnd = undefined;
      await this.close();
      const table = this.#last ? undefined : this.#tables[this.#next++];
      if (!table) return false;
      if (table.highest && Buffer.compare(table.highest, this.#from) < 0) continue;
      await this.#open(table);
    }
    const { blocks, offset, bytes } = this.#ahead ?? this.#beginPiece();
    this.#inPiece = blocks;
    this.#inPieceAt = 0;
    this.#block += blocks.length;
    if (this.#block === this.#blocks.length) this.#readToEnd = this.#tables[this.#next - 1];
    this.#pieceAt = offset;
    this.#piece = await bytes;
    this.#pieceMemory = this.#piece.buffer;
    this.#ahead = this.#block < this.#blocksEnd ? this.#beginPiece() : null;
    // The caller may stop before it needs that piece.
    this.#ahead?.bytes.catch(() => undefined);
    return true;
  }

  #beginPiece(): Piece {
    const { offset } = this.#blocks[this.#block] as BlockHandle;
    let next = this.#block + 1;
    while (next < this.#blocksEnd && endOf(this.#blocks[next] as BlockHandle) - offset <= PIECE_BYTES_MAX) next++;
    const blocks = this.#blocks.slice(this.#block, next);
    return { blocks, offset, bytes: this.#bytes(offset, endOf(blocks.at(-1) as BlockHandle) - offset) };
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = null;
  }

  async #open(table: Table): Promise<void> {
    this.#file = await open(table.path, "r");
    const { blocks, highest } = table.index ?? (await this.#indexOf(table));
    this.#blocks = blocks;
    this.#block = firstAtOrAbove(highest, this.#from);
    const lastBlock = this.#to ? firstAtOrAbove(highest, this.#to) : blocks.length;
    // The last block's bound may overlap the next table, so a range that ends in this block may continue there.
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
    table.highest ??= new Uint8Array(highest.at(-1) ?? []);
    return table.index;
  }

  async #bytes(offset: number, length: number): Promise<Buffer> {
    const buffer = Buffer.allocUnsafeSlow(length);
    for (let read = 0; read < length;) {
      const { bytesRead } = (await this.#file?.read(buffer, read, length - read, offset + read)) ?? { bytesRead: 0 };
      if (bytesRead === 0) throw new RangeError("table truncated");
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
    if (keyBytes > this.#keyPoolLeft) {
      this.#keyPoolLeft = Math.max(keyBytes, KEY_POOL_BYTES);
      this.#keyPool = new ArrayBuffer(this.#keyPoolLeft);
    }
    this.#keyPoolLeft -= keyBytes;
    const key = new ByteView(this.#keyPool, this.#keyPoolLeft, keyBytes) as Buffer;
    for (let at = 0; at < keyBytes; at++) key[at] = marked[at] as number;
    this.key = key;
    this.deleted = marked[keyBytes] === DELETION;
    this.sequence = marked.readUIntLE(keyBytes + 1, 6) + (marked[keyBytes + 7] as number) * 2 ** 48;
    this.#at += unshared;
    this.value = new ByteView(this.#pieceMemory, this.#at, valueBytes) as Buffer;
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

/** `keys.length` if all are lower. */
function firstAtOrAbove(keys: readonly Buffer[], key: Uint8Array): number {
  return countBefore(keys, (each) => Buffer.compare(each, key) < 0);
}

function endOf({ offset, size }: BlockHandle): number {
  return offset + size + TRAILER_BYTES;
}
