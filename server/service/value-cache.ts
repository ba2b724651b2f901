/**
 * Byte strings that stay in memory, by name (docs/internals/store.md, "Values in memory"). They are packed into
 * *slabs* outside the heap, on two *shelves* with a limit each: the store's newest small values, and other entries that
 * were read. A full shelf drops its oldest slab.
 *
 * Invariants
 * 1. `get` returns what was last added under a name and not deleted since, or nothing.
 * 2. A slab is only appended to, so bytes that were returned never change.
 * 3. A record is *live* while a table has its position. `Slab.liveBytes` counts those records.
 */
import { hashOfName, NameTable, NO_CELL } from "./name-table.ts";

/** A position is the number of a slab and an offset in it. */
const OFFSET_BITS = 19;
const OFFSET_MASK = (1 << OFFSET_BITS) - 1;
const SLABS_MAX = 1 << (32 - OFFSET_BITS);
/** Above the threshold at which glibc maps memory (launch.sh), so the system gets a dropped slab back. */
const NEWEST_SLAB_BYTES = 1 << OFFSET_BITS;
/** Small, because a service may keep bytes that it has read, and with them their slab. */
const READ_SLAB_BYTES = 64 * 1024;
/** Leaves numbers for the slabs of the other shelf. */
const NEWEST_BYTES_MAX = (SLABS_MAX / 2) * NEWEST_SLAB_BYTES;
/** A low limit makes slabs smaller, so that dropping one does not empty the shelf. */
const SHELF_SLABS_MIN = 8;

/** Several tables, because growing one would pause the replica for a second. */
const TABLES = 64;
/** A lower limit is reached in steps of this size, for the same reason. */
const DROPPED_BYTES_MAX = 4 * 1024 * 1024;

/** A record is the hash and length of the name, the length of the value, the name and the value. */
const NAME_LENGTH_AT = 4;
const VALUE_LENGTH_AT = 8;
const HEADER_BYTES = 12;

interface Shelf {
  readonly slabBytes: number;
  readonly bytesMax: () => number;
  /** The oldest first. */
  readonly slabs: Set<Slab>;
  /** The slab that takes new records. */
  open: Slab | null;
  bytes: number;
}

class Slab {
  readonly number: number;
  readonly shelf: Shelf;
  readonly buffer: ArrayBuffer;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  usedBytes = 0;
  liveBytes = 0;

  constructor(number: number, shelf: Shelf, length: number) {
    this.number = number;
    this.shelf = shelf;
    this.buffer = new ArrayBuffer(length);
    this.bytes = new Uint8Array(this.buffer);
    this.view = new DataView(this.buffer);
  }

  positionOf(offset: number): number {
    return (this.number << OFFSET_BITS) | offset;
  }

  sizeAt(offset: number): number {
    const { view } = this;
    return HEADER_BYTES + view.getUint32(offset + NAME_LENGTH_AT) + view.getUint32(offset + VALUE_LENGTH_AT);
  }

  hasNameAt(offset: number, name: string): boolean {
    if (this.view.getUint32(offset + NAME_LENGTH_AT) !== name.length) return false;
    const { bytes } = this;
    for (let at = 0; at < name.length; at++)
      if (bytes[offset + HEADER_BYTES + at] !== name.charCodeAt(at)) return false;
    return true;
  }

  valueAt(offset: number): Uint8Array {
    const start = offset + HEADER_BYTES + this.view.getUint32(offset + NAME_LENGTH_AT);
    return new Uint8Array(this.buffer, start, this.view.getUint32(offset + VALUE_LENGTH_AT));
  }

  writeAt(offset: number, hash: number, name: string, value: Uint8Array): void {
    const { bytes, view } = this;
    view.setInt32(offset, hash);
    view.setUint32(offset + NAME_LENGTH_AT, name.length);
    view.setUint32(offset + VALUE_LENGTH_AT, value.length);
    for (let at = 0; at < name.length; at++) bytes[offset + HEADER_BYTES + at] = name.charCodeAt(at);
    bytes.set(value, offset + HEADER_BYTES + name.length);
  }
}

function newShelf(slabBytes: number, bytesMax: () => number): Shelf {
  return { slabBytes, bytesMax, slabs: new Set(), open: null, bytes: 0 };
}

/** Names are latin1. */
export class ValueCache {
  readonly #tables = Array.from({ length: TABLES }, () => new NameTable());
  /** What the tables have grown by. */
  #tableBytes = 0;
  readonly #newest: Shelf;
  readonly #read: Shelf;
  /** By number. */
  readonly #slabs: (Slab | null)[] = [];
  readonly #freeNumbers: number[] = [];

  /** The limits may change. The tables count towards that of the newest values, and beyond it towards the other. */
  constructor(limits: { readonly newest: () => number; readonly read: () => number }) {
    const leftBytes = (): number => Math.min(NEWEST_BYTES_MAX, limits.newest()) - this.#tableBytes;
    this.#newest = newShelf(NEWEST_SLAB_BYTES, () => Math.max(0, leftBytes()));
    this.#read = newShelf(READ_SLAB_BYTES, () => limits.read() + Math.min(0, leftBytes()));
  }

  get bytes(): number {
    return this.newestBytes + this.#read.bytes;
  }

  get newestBytes(): number {
    return this.#newest.bytes + this.#tableBytes;
  }

  /** Whether another of the newest values would displace none. */
  get hasRoom(): boolean {
    const bytesMax = this.#newest.bytesMax();
    return this.#newest.bytes + Math.min(NEWEST_SLAB_BYTES, bytesMax / SHELF_SLABS_MIN) < bytesMax;
  }

  get(name: string): Uint8Array | undefined {
    const hash = hashOfName(name);
    const cell = this.#find(name, hash);
    if (cell === NO_CELL) return undefined;
    const position = this.#tableOf(hash).positionAt(cell);
    return this.#slabOf(position).valueAt(position & OFFSET_MASK);
  }

  /** Copies the value, unless it declines it. */
  set(name: string, value: Uint8Array): void {
    this.#add(this.#read, name, value);
  }

  setNewest(name: string, value: Uint8Array): void {
    this.#add(this.#newest, name, value);
  }

  /** Returns whether the name was cached. */
  delete(name: string): boolean {
    return this.#newest.bytes + this.#read.bytes > 0 && this.#remove(name, hashOfName(name));
  }

  /** Frees some of what exceeds the present limits. Adding values does that too. */
  trim(): void {
    for (const shelf of [this.#newest, this.#read]) this.#dropOldest(shelf, 0);
    for (const table of this.#tables) {
      const { bytes } = table;
      table.shrink(this.#bury);
      this.#tableBytes += table.bytes - bytes;
    }
  }

  /** A table itself uses the highest bits of the hash, and the lowest is always set. */
  #tableOf(hash: number): NameTable {
    return this.#tables[(hash >>> 1) % TABLES] as NameTable;
  }

  #slabOf(position: number): Slab {
    return this.#slabs[position >>> OFFSET_BITS] as Slab;
  }

  #find(name: string, hash: number): number {
    const table = this.#tableOf(hash);
    for (let cell = table.find(hash); cell !== NO_CELL; cell = table.find(hash, cell)) {
      const position = table.positionAt(cell);
      if (this.#slabOf(position).hasNameAt(position & OFFSET_MASK, name)) return cell;
    }
    return NO_CELL;
  }

  #add(shelf: Shelf, name: string, value: Uint8Array): void {
    const hash = hashOfName(name);
    this.#remove(name, hash);
    const size = HEADER_BYTES + name.length + value.length;
    const slab = this.#slabWithRoom(shelf, size);
    if (slab !== null && this.#enter(slab, hash, size)) slab.writeAt(slab.usedBytes - size, hash, name, value);
  }

  /** Makes the next `size` bytes of the slab a live record. */
  #enter(slab: Slab, hash: number, size: number): boolean {
    const table = this.#tableOf(hash);
    const { bytes } = table;
    const isAdded = table.add(hash, slab.positionOf(slab.usedBytes));
    this.#tableBytes += table.bytes - bytes;
    if (!isAdded) return false;
    slab.usedBytes += size;
    slab.liveBytes += size;
    return true;
  }

  #remove(name: string, hash: number): boolean {
    const cell = this.#find(name, hash);
    if (cell === NO_CELL) return false;
    const table = this.#tableOf(hash);
    const position = table.positionAt(cell);
    table.remove(cell);
    this.#bury(position);
    return true;
  }

  /** Accounts for a record that has left its table. */
  readonly #bury = (position: number): void => {
    const slab = this.#slabOf(position);
    slab.liveBytes -= slab.sizeAt(position & OFFSET_MASK);
    if (slab.liveBytes === 0 && slab !== slab.shelf.open) this.#drop(slab);
  };

  #slabWithRoom(shelf: Shelf, size: number): Slab | null {
    const { open } = shelf;
    if (open !== null && open.usedBytes + size <= open.bytes.length) return open;
    if (shelf.bytes > shelf.bytesMax()) this.trim();
    const bytesMax = shelf.bytesMax();
    if (size > bytesMax / 2) return null;
    const usualBytes = Math.min(shelf.slabBytes, Math.floor(bytesMax / SHELF_SLABS_MIN));
    // A large record gets a slab of its own, so that the open one is not closed half empty.
    if (size > usualBytes / 4) return this.#addSlab(shelf, size);
    const slab = this.#addSlab(shelf, usualBytes);
    if (slab === null) return null;
    shelf.open = slab;
    this.#gather(slab);
    return slab;
  }

  #addSlab(shelf: Shelf, length: number): Slab | null {
    this.#dropOldest(shelf, length);
    const number = this.#freeNumbers.pop() ?? this.#slabs.length;
    if (number >= SLABS_MAX) return null;
    const slab = new Slab(number, shelf, length);
    this.#slabs[number] = slab;
    shelf.slabs.add(slab);
    shelf.bytes += length;
    return slab;
  }

  /** Empties the sparsest slab into a new one, so that overwriting the same keys does not take ever more memory. */
  #gather(into: Slab): void {
    let sparsest: Slab | null = null;
    for (const slab of into.shelf.slabs) {
      const isSparse = slab !== into && slab.liveBytes <= Math.min(slab.bytes.length, into.bytes.length) / 2;
      if (isSparse && slab.liveBytes < (sparsest?.liveBytes ?? Number.POSITIVE_INFINITY)) sparsest = slab;
    }
    if (sparsest !== null) this.#drop(sparsest, into);
  }

  #dropOldest(shelf: Shelf, wantedBytes: number): void {
    const bytesMax = Math.max(shelf.bytesMax(), shelf.bytes - DROPPED_BYTES_MAX) - wantedBytes;
    if (shelf.bytes <= bytesMax) return;
    for (const slab of shelf.slabs) {
      this.#drop(slab);
      if (shelf.bytes <= bytesMax) return;
    }
  }

  /** The live records move to `into`, or leave the cache. */
  #drop(slab: Slab, into: Slab | null = null): void {
    for (let offset = 0, size = 0; slab.liveBytes > 0; offset += size) {
      size = slab.sizeAt(offset);
      const hash = slab.view.getInt32(offset);
      const table = this.#tableOf(hash);
      let cell = table.find(hash);
      while (cell !== NO_CELL && table.positionAt(cell) !== slab.positionOf(offset)) cell = table.find(hash, cell);
      if (cell === NO_CELL) continue;
      table.remove(cell);
      slab.liveBytes -= size;
      if (into !== null && this.#enter(into, hash, size))
        into.bytes.set(new Uint8Array(slab.buffer, offset, size), into.usedBytes - size);
    }
    const { shelf } = slab;
    shelf.slabs.delete(slab);
    shelf.bytes -= slab.bytes.length;
    if (shelf.open === slab) shelf.open = null;
    this.#slabs[slab.number] = null;
    this.#freeNumbers.push(slab.number);
  }
}
