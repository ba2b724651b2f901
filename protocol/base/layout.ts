/**
 * Fixed binary formats: big-endian numbers and length-prefixed byte strings. Each value has one encoding, so everything
 * that is signed, hashed or covered by a MAC is written with `Writer` or passed on unchanged. Both classes are on the
 * hot path.
 */
import { allocate, type ByteBuffer, ByteView, EMPTY, latin1Slice, writeLatin1 } from "./bytes.ts";
import { assert, Malformed } from "./errors.ts";

const KEPT_BYTES_MAX = 64 * 1024;

export class Writer {
  #bytes: ByteBuffer;
  /** The length of `#bytes`, which V8 reads through a call unless the code is fully optimized. */
  #capacity: number;
  /** Cached, because creating a Uint8Array takes longer than writing a few fields. */
  #view: Uint8Array = EMPTY;
  readonly #keptBytesMax: number;
  #at = 0;

  /** `reset` drops a buffer that has grown beyond `keptBytesMax`. */
  constructor(initialBytes = 256, keptBytesMax = KEPT_BYTES_MAX) {
    this.#bytes = allocate(initialBytes);
    this.#capacity = initialBytes;
    this.#keptBytesMax = keptBytesMax;
  }

  /** `bytes` is the expected size, if known. Passing it avoids growing the buffer. */
  reset(bytes = 0): this {
    if (bytes > this.#capacity) this.#replace(allocate(bytes));
    else if (this.#capacity > this.#keptBytesMax && bytes <= this.#keptBytesMax) this.#replace(allocate(256));
    this.#at = 0;
    return this;
  }

  #replace(bytes: ByteBuffer): void {
    this.#bytes = bytes;
    this.#capacity = bytes.length;
    this.#view = EMPTY;
  }

  #room(count: number): number {
    const at = this.#at;
    this.#at = at + count;
    if (this.#at > this.#capacity) this.#grow(at);
    return at;
  }

  #grow(writtenBytes: number): void {
    const grown = allocate(Math.max(this.#at, this.#capacity * 2));
    grown.set(this.#bytes.subarray(0, writtenBytes));
    this.#replace(grown);
  }

  /** Keeps only the first `length` of the written bytes. */
  rewind(length: number): this {
    this.#at = length;
    return this;
  }

  u8(value: number): this {
    const at = this.#room(1);
    this.#bytes[at] = value;
    return this;
  }

  u32(value: number): this {
    const at = this.#room(4);
    writeU32(this.#bytes, at, value);
    return this;
  }

  u53(value: number): this {
    const low = value >>> 0;
    if (low === value) return this.u32(0).u32(low);
    assert(Number.isSafeInteger(value) && value >= 0, "u53 out of range");
    return this.u32((value - low) / 0x1_0000_0000).u32(low);
  }

  /** Writes no length prefix. */
  raw(bytes: Uint8Array): this {
    const at = this.#room(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  rawLatin1(text: string): this {
    const at = this.#room(text.length);
    writeLatin1(this.#bytes, at, text);
    return this;
  }

  /** Writes a u32 length prefix first. */
  bytes(bytes: Uint8Array): this {
    return this.u32(bytes.length).raw(bytes);
  }

  get length(): number {
    return this.#at;
  }

  /** The written bytes, not copied. Valid until the next method call. */
  view(): Uint8Array {
    if (this.#view.length !== this.#at) this.#view = this.#bytes.subarray(0, this.#at);
    return this.#view;
  }

  /**
   * Returns the written bytes in memory that the writer will not reuse. A large, full buffer is returned without a
   * copy.
   */
  finish(): Uint8Array {
    if (this.#at === this.#capacity && this.#at > this.#keptBytesMax) {
      const full = this.#bytes;
      this.#replace(allocate(256));
      this.#at = 0;
      return full;
    }
    const copy = allocate(this.#at);
    copy.set(this.view());
    return copy;
  }
}

/** Never reads beyond the input. Returned byte strings share its memory. @throws Malformed */
export class Reader {
  readonly #bytes: Uint8Array;
  readonly #length: number;
  /** Read once, and only for `raw`, because V8 asks its runtime each time. */
  #buffer: ArrayBufferLike | null = null;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#length = bytes.length;
  }

  #take(count: number): number {
    const at = this.#at;
    if (count > this.#length - at) throw new Malformed("TRUNCATED");
    this.#at = at + count;
    return at;
  }

  u8(): number {
    return this.#bytes[this.#take(1)] as number;
  }

  u32(): number {
    const at = this.#take(4);
    const bytes = this.#bytes;
    const high = (bytes[at] as number) * 0x100_0000;
    return high + (((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number));
  }

  u53(): number {
    const high = this.u32();
    // Fast path: V8 would box the result of the formula below as a float, which takes 16 more bytes.
    if (high === 0) return this.u32();
    if (high > 0x1f_ffff) throw new Malformed("NUMBER_RANGE");
    return high * 0x1_0000_0000 + this.u32();
  }

  raw(count: number): Uint8Array {
    const at = this.#take(count);
    this.#buffer ??= this.#bytes.buffer;
    return new ByteView(this.#buffer, this.#bytes.byteOffset + at, count);
  }

  skip(count: number): void {
    this.#take(count);
  }

  rawLatin1(count: number): string {
    const at = this.#take(count);
    return latin1Slice(this.#bytes, at, at + count);
  }

  bytes(max: number): Uint8Array {
    const length = this.u32();
    if (length > max) throw new Malformed("TOO_LONG");
    return this.raw(length);
  }

  get at(): number {
    return this.#at;
  }

  get left(): number {
    return this.#length - this.#at;
  }

  /** @throws Malformed if bytes are left */
  end(): void {
    if (this.left !== 0) throw new Malformed("TRAILING_BYTES");
  }
}

export function writeU32(out: Uint8Array, at: number, value: number): void {
  out[at] = value >>> 24;
  out[at + 1] = value >>> 16;
  out[at + 2] = value >>> 8;
  out[at + 3] = value;
}

/** The caller must check that the four bytes exist. */
export function readU32(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)) >>>
    0
  );
}

export function encodeU32(value: number): Uint8Array {
  return new Writer(4).u32(value).finish();
}

/** Reads a value that must fill the input. @throws Malformed */
export function readWhole<T>(bytes: Uint8Array, read: (reader: Reader) => T): T {
  const reader = new Reader(bytes);
  const value = read(reader);
  reader.end();
  return value;
}

/** @throws Malformed unless there are exactly four bytes */
export function decodeU32(bytes: Uint8Array): number {
  return readWhole(bytes, (reader) => reader.u32());
}

export const I64_BYTES = 8;
/** A view of the caller's bytes would cost more than copying them. */
const scratch = new DataView(new ArrayBuffer(I64_BYTES));

/** Two's complement, big-endian. */
export function writeI64(target: Uint8Array, at: number, value: bigint): void {
  assert(BigInt.asIntN(64, value) === value, "the number fits into 64 bits");
  scratch.setBigInt64(0, value);
  for (let index = 0; index < I64_BYTES; index++) target[at + index] = scratch.getUint8(index);
}

export function readI64(source: Uint8Array, at: number): bigint {
  for (let index = 0; index < I64_BYTES; index++) scratch.setUint8(index, source[at + index] as number);
  return scratch.getBigInt64(0);
}
