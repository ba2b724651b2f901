/**
 * Writes and reads fixed binary formats. Numbers are big-endian, byte strings begin with their length, and each value has only one
 * encoding. All data that is signed, hashed or protected by a MAC is written with `Writer`, or passed on as it was received. So decoding
 * such data and encoding it again gives the same bytes. Replicas and clients use `Writer` and `Reader` for every request, so both classes
 * must be fast. In Node they use Buffers, which are fast for short strings and small copies.
 */
import { allocate, type ByteBuffer, bufferOver, EMPTY, latin1Slice, writeLatin1 } from "./bytes.ts";
import { assert, Malformed } from "./errors.ts";

const KEPT_BYTES_MAX = 64 * 1024;

/**
 * Appends fields to a buffer, which grows if necessary. `finish()` returns a copy of what was written. `reset()` makes the writer empty.
 */
export class Writer {
  #bytes: ByteBuffer;
  /**
   * The last result of `view()`. The next call returns the same object again if the length is the same, because a new Uint8Array takes
   * longer than writing a few fields.
   */
  #view: Uint8Array = EMPTY;
  readonly #keptBytesMax: number;
  #at = 0;

  /** If the buffer has grown beyond `keptBytesMax`, `reset` replaces it by a small one. */
  constructor(initialBytes = 256, keptBytesMax = KEPT_BYTES_MAX) {
    this.#bytes = allocate(initialBytes);
    this.#keptBytesMax = keptBytesMax;
  }

  /**
   * Makes the writer empty. If the caller knows how many bytes it will write, it passes the number as `bytes`. Then the buffer does not
   * have to grow.
   */
  reset(bytes = 0): this {
    if (bytes > this.#bytes.length) this.#replace(allocate(bytes));
    else if (this.#bytes.length > this.#keptBytesMax && bytes <= this.#keptBytesMax) this.#replace(allocate(256));
    this.#at = 0;
    return this;
  }

  #replace(bytes: ByteBuffer): void {
    this.#bytes = bytes;
    this.#view = EMPTY;
  }

  #room(count: number): number {
    const at = this.#at;
    const need = at + count;
    if (need > this.#bytes.length) {
      const grown = allocate(Math.max(need, this.#bytes.length * 2));
      grown.set(this.#bytes.subarray(0, at));
      this.#replace(grown);
    }
    this.#at = need;
    return at;
  }

  u8(value: number): this {
    const at = this.#room(1);
    this.#bytes[at] = value;
    return this;
  }

  u32(value: number): this {
    const at = this.#room(4);
    const bytes = this.#bytes;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
    return this;
  }

  /** Writes an integer from 0 to 2^53 - 1 in eight bytes. */
  u53(value: number): this {
    assert(Number.isSafeInteger(value) && value >= 0, "u53 out of range");
    return this.u32(Math.floor(value / 0x1_0000_0000)).u32(value >>> 0);
  }

  /** Writes bytes without their length. The reader must know the length. */
  raw(bytes: Uint8Array): this {
    const at = this.#room(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  /** Writes a latin1 string, such as a digest or client id, without its length. The reader must know the length. */
  rawLatin1(text: string): this {
    const at = this.#room(text.length);
    writeLatin1(this.#bytes, at, text);
    return this;
  }

  /** Writes the length as u32, then the bytes. */
  bytes(bytes: Uint8Array): this {
    return this.u32(bytes.length).raw(bytes);
  }

  get length(): number {
    return this.#at;
  }

  /** Returns what was written, without copying it. The result is valid until the next call of any method. */
  view(): Uint8Array {
    if (this.#view.length !== this.#at) this.#view = this.#bytes.subarray(0, this.#at);
    return this.#view;
  }

  /**
   * Returns what was written, in memory that the writer does not use again. A large buffer that is full is returned without a copy, because
   * `reset` would replace it anyway.
   */
  finish(): Uint8Array {
    if (this.#at === this.#bytes.length && this.#at > this.#keptBytesMax) {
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

/**
 * Reads fields in order, and never beyond the end of the input. Returned byte strings are not copied: they share the memory of the input.
 * @throws Malformed
 */
export class Reader {
  readonly #bytes: ByteBuffer;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bufferOver(bytes);
  }

  #take(count: number): number {
    const at = this.#at;
    if (count > this.#bytes.length - at) throw new Malformed("TRUNCATED");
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
    // Small numbers are returned directly. With the formula below, V8 would store them as floating-point numbers, which take 16 bytes more.
    if (high === 0) return this.u32();
    if (high > 0x1f_ffff) throw new Malformed("NUMBER_RANGE");
    return high * 0x1_0000_0000 + this.u32();
  }

  raw(count: number): Uint8Array {
    const at = this.#take(count);
    return this.#bytes.subarray(at, at + count);
  }

  skip(count: number): void {
    this.#take(count);
  }

  rawLatin1(count: number): string {
    const at = this.#take(count);
    return latin1Slice(this.#bytes, at, at + count);
  }

  /** Reads a u32 length, which may be at most `max`, and then the bytes. They are not copied. */
  bytes(max: number): Uint8Array {
    const length = this.u32();
    if (length > max) throw new Malformed("TOO_LONG");
    return this.raw(length);
  }

  get at(): number {
    return this.#at;
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  /** Checks that all bytes were read, because each value has only one encoding. @throws Malformed if bytes are left */
  end(): void {
    if (this.left !== 0) throw new Malformed("TRAILING_BYTES");
  }
}

/** Reads one u32 without a `Reader`. The caller must check that the four bytes exist. */
export function readU32(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)) >>>
    0
  );
}
