/**
 * Functions for byte strings. Keys, digests and client ids are stored as *latin1 strings* (one character per byte), because maps need
 * strings as keys. V8 stores such strings with one byte per character, and `<` compares them byte by byte. This module also works in
 * browsers. It uses Buffer if there is one.
 */

declare const digestBrand: unique symbol;
/** A SHA-256 digest as a latin1 string of exactly 32 characters. */
export type Digest = string & { readonly [digestBrand]?: "Digest" };

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const node = (globalThis as { Buffer?: typeof Buffer }).Buffer;

export const EMPTY = new Uint8Array(0);

/**
 * `utf8` encodes texts up to this length into a shared buffer and copies the result. This is several times faster than a new buffer for
 * each text.
 */
const SHORT_CHARACTERS = 256;
/** The shared buffer for `utf8`. UTF-8 needs at most three bytes for a character of a JavaScript string. */
const encoded = new Uint8Array(3 * SHORT_CHARACTERS);

/** Returns the UTF-8 bytes of a text. */
export function utf8(text: string): Uint8Array {
  if (text.length > SHORT_CHARACTERS) return encoder.encode(text);
  return encoded.slice(0, encoder.encodeInto(text, encoded).written);
}

/** Decodes UTF-8 bytes. Returns `null` if the bytes are not valid UTF-8. It never replaces invalid bytes by other characters. */
export function textOf(bytes: Uint8Array): string | null {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

/** The type of the buffers in `layout.ts`: a Buffer in Node, and a Uint8Array in browsers. */
export type ByteBuffer = Uint8Array & {
  latin1Slice?(start: number, end: number): string;
  latin1Write?(text: string, at: number): void;
};

/**
 * Returns a buffer with undefined content. In Node, small buffers come from a pool, which is several times faster than a new Uint8Array.
 */
export function allocate(length: number): ByteBuffer {
  return node ? node.allocUnsafe(length) : new Uint8Array(length);
}

/** Returns a copy of the bytes in new memory. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = allocate(bytes.length);
  copy.set(bytes);
  return copy;
}

/**
 * Returns a copy of the bytes, or the same bytes if they are at least half of their buffer. Use this for bytes that are stored for a long
 * time: without a copy, a small part of a buffer keeps the whole buffer in memory.
 */
export function keepable(bytes: Uint8Array): Uint8Array {
  return 2 * bytes.length >= bytes.buffer.byteLength ? bytes : copyOf(bytes);
}

/** Returns the same bytes as a Buffer, without copying them. In browsers, returns `bytes`. */
export function bufferOver(bytes: Uint8Array): ByteBuffer {
  return !node || bytes instanceof node ? bytes : node.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function latin1Slice(bytes: ByteBuffer, start: number, end: number): string {
  if (bytes.latin1Slice) return bytes.latin1Slice(start, end);
  let text = "";
  for (let at = start; at < end; at += 8192) {
    text += String.fromCharCode(...bytes.subarray(at, Math.min(end, at + 8192)));
  }
  return text;
}

/** Converts bytes to a latin1 string, which has one character per byte. Keys, client ids and digests have this form. */
export function latin1(bytes: Uint8Array): string {
  return latin1Slice(bufferOver(bytes), 0, bytes.length);
}

/**
 * Returns a part of a latin1 string. Use this for parts that are stored for a long time: the result of `slice` would keep the whole string
 * in memory.
 */
export function latin1Part(text: string, start: number, end = text.length): string {
  return latin1Slice(bufferOver(bytesOf(text)), start, end);
}

/** Converts a latin1 string to its bytes. The caller must not pass characters above 255. */
export function bytesOf(text: string): Uint8Array {
  const bytes = allocate(text.length);
  writeLatin1(bytes, 0, text);
  return bytes;
}

/**
 * A loop writes strings up to this length, and native code writes longer strings. For a short string, a call of native code takes longer
 * than the loop.
 */
const LOOPED_CHARACTERS_MAX = 32;

export function writeLatin1(target: ByteBuffer, at: number, text: string): void {
  if (text.length > LOOPED_CHARACTERS_MAX && target.latin1Write) target.latin1Write(text, at);
  else for (let index = 0; index < text.length; index++) target[at + index] = text.charCodeAt(index);
}

/** Converts bytes or a latin1 string to hexadecimal digits. */
export function hex(bytes: Uint8Array | string): string {
  const raw = typeof bytes === "string" ? bytesOf(bytes) : bytes;
  let text = "";
  for (const byte of raw) text += byte.toString(16).padStart(2, "0");
  return text;
}

/** Converts hexadecimal digits to bytes. @throws RangeError if `text` is not an even number of hexadecimal digits */
export function fromHex(text: string): Uint8Array {
  if (text.length % 2 !== 0 || !/^[0-9a-fA-F]*$/.test(text)) throw new RangeError("not hexadecimal");
  const bytes = new Uint8Array(text.length / 2);
  for (let index = 0; index < bytes.length; index++)
    bytes[index] = Number.parseInt(text.slice(index * 2, index * 2 + 2), 16);
  return bytes;
}

export function concat(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/** In Node, native code compares byte strings that are longer than this. */
const LOOPED_BYTES_MAX = 256;

/**
 * Compares two byte strings. Use it only for public data, because the time of the comparison depends on the content. For MACs use
 * `equalMacs`.
 */
export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  if (node && a.length > LOOPED_BYTES_MAX) return node.compare(a, b) === 0;
  for (let index = 0; index < a.length; index++) if (a[index] !== b[index]) return false;
  return true;
}

/** Returns the smallest string that sorts after all strings with this prefix (latin1). Returns `null` if there is none. */
export function prefixEnd(prefix: string): string | null {
  for (let length = prefix.length; length > 0; length--) {
    const last = prefix.charCodeAt(length - 1);
    if (last < 255) return prefix.slice(0, length - 1) + String.fromCharCode(last + 1);
  }
  return null;
}

/** Returns the smallest byte string that sorts after all byte strings with this prefix. Returns `null` if there is none. */
export function prefixEndBytes(prefix: Uint8Array): Uint8Array | null {
  const end = prefixEnd(latin1(prefix));
  return end === null ? null : bytesOf(end);
}

/** Returns a key or value as a field for JSON output: `{ key: text }` if the bytes are UTF-8, and otherwise `{ keyBase64: ... }`. */
export function bytesField(name: "key" | "value", bytes: Uint8Array): Record<string, string> {
  const text = textOf(bytes);
  return text === null ? { [`${name}Base64`]: btoa(latin1(bytes)) } : { [name]: text };
}
