/**
 * Fixed binary formats: big-endian numbers and length-prefixed byte strings. Each value has one encoding, so everything that is signed,
 * hashed or covered by a MAC is written with `Writer` or passed on unchanged. Both classes are on the hot path.
 */
import { allocate, type ByteBuffer, bufferOver, EMPTY, latin1Slice, writeLatin1 } from "./bytes.ts";
import { assert, Malformed } from "./errors.ts";

const KEPT_BYTES_MAX = 64 * 1024;

export class Writer {
  #bytes: ByteBuffer;
  /** Cached, because creating a Uint8Array takes longer than writing a few fields. */
  #view: Uint8Array = EMPTY;
  readonly #keptBytesMax: number;
  #at = 0;

  /** `reset` drops a buffer that has grown beyond `keptBytesMax`. */
  constructor(initialBytes = 256, keptBytesMax = KEPT_BYTES_MAX) {
    this.#bytes = allocate(initialBytes);
    this.#keptBytesMax = keptBytesMax;
  }

  /** `bytes` is the expected size, if known. Passing it avoids growing the buffer. */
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

  u53(value: number): this {
    assert(Number.isSafeInteger(value) && value >= 0, "u53 out of range");
    return this.u32(Math.floor(value / 0x1_0000_0000)).u32(value >>> 0);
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

  /** Returns the written bytes in memory that the writer will not reuse. A large, full buffer is returned without a copy. */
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

/** Never reads beyond the input. Returned byte strings share its memory. @throws Malformed */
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
    // Fast path: V8 would box the result of the formula below as a float, which takes 16 more bytes.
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

  /** @throws Malformed if bytes are left */
  end(): void {
    if (this.left !== 0) throw new Malformed("TRAILING_BYTES");
  }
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
