/**
 * A faster codec for messages without strings (almost all messages): it needs no intermediate array of items. Its bytes and values equal
 * those of the general codec (codec.ts). Where a function here returns undefined, the general codec takes over, and reports what is wrong.
 */
import { allocate, type ByteBuffer, latin1Slice, writeLatin1 } from "./bytes.ts";

export interface FlatField<T> {
  length(value: T): number;
  /** Returns the position after the field. */
  write(out: ByteBuffer, at: number, value: T): number;
  /** Calls `input.end()` if the bytes are not the canonical encoding. */
  read(input: FlatInput): T;
}

const NUMBER = 0x00;
const BYTES = 0x40;
const LIST = 0x80;
const FALSE = 0xf4;
const TRUE = 0xf5;
const NULL = 0xf6;
/** The largest number or length that fits in an item's first byte. */
const SHORT_MAX = 23;
/** Messages with more list elements go to the general codec, which limits the number of items. */
const ELEMENTS_MAX = 8_192;

class FlatInput {
  readonly bytes: ByteBuffer;
  at: number;
  ended = false;
  #elements = 0;

  constructor(bytes: Uint8Array, at: number) {
    this.bytes = bytes;
    this.at = at;
  }

  get isComplete(): boolean {
    return !this.ended && this.at === this.bytes.length;
  }

  elements(max: number): number {
    const count = this.head(LIST);
    this.#elements += count;
    return count <= max && this.#elements <= ELEMENTS_MAX ? count : this.end();
  }

  /** Reads the head of an item of this kind, and returns its number: a value or a length. */
  head(kind: number): number {
    const { bytes } = this;
    const short = (bytes[this.at++] as number) - kind;
    if (short >= 0 && short <= SHORT_MAX) return short;
    if (short === 24) return this.#above(SHORT_MAX, bytes[this.at++] as number);
    if (short === 25) return this.#above(0xff, this.#u16());
    if (short === 26) return this.#above(0xffff, this.#u16() * 0x1_0000 + this.#u16());
    if (short !== 27) return this.end();
    const high = this.#u16() * 0x1_0000 + this.#u16();
    return this.#above(0xffff_ffff, high * 0x1_0000_0000 + this.#u16() * 0x1_0000 + this.#u16());
  }

  end(): 0 {
    this.ended = true;
    return 0;
  }

  #u16(): number {
    const { bytes } = this;
    return (bytes[this.at++] as number) * 256 + (bytes[this.at++] as number);
  }

  /** Rejects the input if `value` would fit a shorter encoding, or is NaN (the result of reading past the end). */
  #above(shorter: number, value: number): number {
    return value > shorter ? value : this.end();
  }
}

function headLength(value: number): number {
  return value <= SHORT_MAX ? 1 : value <= 0xff ? 2 : value <= 0xffff ? 3 : value <= 0xffff_ffff ? 5 : 9;
}

function writeHead(out: Uint8Array, start: number, kind: number, value: number): number {
  let at = start;
  if (value <= SHORT_MAX) {
    out[at++] = kind + value;
    return at;
  }
  if (value <= 0xff) out[at++] = kind + 24;
  else {
    if (value <= 0xffff) out[at++] = kind + 25;
    else {
      if (value <= 0xffff_ffff) out[at++] = kind + 26;
      else {
        out[at++] = kind + 27;
        const high = Math.floor(value / 0x1_0000_0000);
        out[at++] = high >>> 24;
        out[at++] = high >>> 16;
        out[at++] = high >>> 8;
        out[at++] = high;
      }
      out[at++] = value >>> 24;
      out[at++] = value >>> 16;
    }
    out[at++] = value >>> 8;
  }
  out[at++] = value;
  return at;
}

export function flatNumber(max: number): FlatField<number> {
  return {
    length: headLength,
    write: (out, at, value) => writeHead(out, at, NUMBER, value),
    read(input) {
      const value = input.head(NUMBER);
      return value <= max ? value : input.end();
    },
  };
}

export const flatBool: FlatField<boolean> = {
  length: () => 1,
  write(out, at, value) {
    out[at] = value ? TRUE : FALSE;
    return at + 1;
  },
  read(input) {
    const byte = input.bytes[input.at++];
    if (byte !== TRUE && byte !== FALSE) input.end();
    return byte === TRUE;
  },
};

/** Reads the head of a byte string, and returns where the string ends: 0 if there is none of an allowed length. */
function endOfBytes(input: FlatInput, { min, max }: { readonly min: number; readonly max: number }): number {
  const length = input.head(BYTES);
  const end = input.at + length;
  return length >= min && length <= max && end <= input.bytes.length ? end : input.end();
}

export function flatBytes(limits: { readonly min: number; readonly max: number }): FlatField<Uint8Array> {
  return {
    length: ({ length }) => headLength(length) + length,
    write(out, at, value) {
      const start = writeHead(out, at, BYTES, value.length);
      out.set(value, start);
      return start + value.length;
    },
    read(input) {
      const end = endOfBytes(input, limits);
      const bytes = input.bytes.subarray(input.at, end);
      input.at = end;
      return bytes;
    },
  };
}

export function flatLatin1(length: number): FlatField<string> {
  const limits = { min: length, max: length };
  return {
    length: (value) => headLength(value.length) + value.length,
    write(out, at, value) {
      const start = writeHead(out, at, BYTES, value.length);
      writeLatin1(out, start, value);
      return start + value.length;
    },
    read(input) {
      const end = endOfBytes(input, limits);
      const text = latin1Slice(input.bytes, input.at, end);
      input.at = end;
      return text;
    },
  };
}

export function flatNullable<T>(inner: FlatField<T>): FlatField<T | null> {
  return {
    length: (value) => (value === null ? 1 : inner.length(value)),
    write(out, at, value) {
      if (value !== null) return inner.write(out, at, value);
      out[at] = NULL;
      return at + 1;
    },
    read(input) {
      if (input.bytes[input.at] !== NULL) return inner.read(input);
      input.at++;
      return null;
    },
  };
}

export function flatList<T>(inner: FlatField<T>, { max }: { readonly max: number }): FlatField<T[]> {
  return {
    length(values) {
      let length = headLength(values.length);
      for (const value of values) length += inner.length(value);
      return length;
    },
    write(out, start, values) {
      let at = writeHead(out, start, LIST, values.length);
      for (const value of values) at = inner.write(out, at, value);
      return at;
    },
    read(input) {
      const count = input.elements(max);
      const values: T[] = [];
      while (values.length < count && !input.ended) values.push(inner.read(input));
      return values;
    },
  };
}

type Item = Record<string, unknown>;

export class FlatFields {
  readonly count: number;
  readonly #names: readonly string[];
  readonly #fields: readonly FlatField<unknown>[];

  private constructor(names: readonly string[], fields: readonly FlatField<unknown>[]) {
    this.count = names.length;
    this.#names = names;
    this.#fields = fields;
  }

  static of(names: readonly string[], fields: readonly (FlatField<unknown> | undefined)[]): FlatFields | undefined {
    const flat = fields.filter((field) => field !== undefined);
    return flat.length === names.length ? new FlatFields(names, flat) : undefined;
  }

  length(value: Readonly<Item>): number {
    let length = 0;
    for (let index = 0; index < this.count; index++) {
      length += (this.#fields[index] as FlatField<unknown>).length(value[this.#names[index] as string]);
    }
    return length;
  }

  write(out: ByteBuffer, start: number, value: Readonly<Item>): number {
    let at = start;
    for (let index = 0; index < this.count; index++) {
      at = (this.#fields[index] as FlatField<unknown>).write(out, at, value[this.#names[index] as string]);
    }
    return at;
  }

  read<T extends Item>(input: FlatInput, value: T): T {
    for (let index = 0; index < this.count && !input.ended; index++) {
      (value as Item)[this.#names[index] as string] = (this.#fields[index] as FlatField<unknown>).read(input);
    }
    return value;
  }
}

export function flatRecord(fields: FlatFields): FlatField<Item> {
  return {
    length: (value) => headLength(fields.count) + fields.length(value),
    write: (out, at, value) => fields.write(out, writeHead(out, at, LIST, fields.count), value),
    read(input) {
      if (input.head(LIST) !== fields.count) input.end();
      return fields.read(input, {});
    },
  };
}

export function encodeFlat<T>(field: FlatField<T>, value: T): Uint8Array {
  const out = allocate(field.length(value));
  field.write(out, 0, value);
  return out;
}

export function decodeFlat<T>(field: FlatField<T>, bytes: Uint8Array): T | undefined {
  const input = new FlatInput(bytes, 0);
  const value = field.read(input);
  return input.isComplete ? value : undefined;
}

interface Variant {
  readonly tag: number;
  readonly type: string;
  readonly fields: FlatFields;
}

export class FlatUnion {
  readonly #byTag: (Variant | undefined)[] = [];
  readonly #byType = new Map<string, Variant>();

  add(variant: Variant): void {
    const { tag, type, fields } = variant;
    if (tag > 0xff || fields.count >= SHORT_MAX) return;
    this.#byTag[tag] = variant;
    this.#byType.set(type, variant);
  }

  encode(value: unknown): Uint8Array | undefined {
    const message = value as Readonly<Item>;
    const variant = this.#byType.get(message.type as string);
    if (!variant) return undefined;
    const { tag, fields } = variant;
    const out = allocate(1 + headLength(tag) + fields.length(message));
    out[0] = LIST + fields.count + 1;
    fields.write(out, writeHead(out, 1, NUMBER, tag), message);
    return out;
  }

  decode(bytes: Uint8Array): Item | undefined {
    const input = new FlatInput(bytes, 1);
    const variant = this.#byTag[input.head(NUMBER)];
    if (!variant || bytes[0] !== LIST + variant.fields.count + 1) return undefined;
    const message = variant.fields.read(input, { type: variant.type });
    return input.isComplete ? message : undefined;
  }
}
