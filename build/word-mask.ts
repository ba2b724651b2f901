/**
 * Replaces `bufferutil`, the optional native package with which `ws` masks frames (RFC 6455, section 5.3). Without it,
 * `ws` masks one byte at a time, which takes a third of a client's CPU time for large values.
 */
const WORD_BYTES = 4;
const rotated = new Uint8Array(WORD_BYTES);
const rotatedWord = new Int32Array(rotated.buffer);

export function unmask(bytes: Uint8Array, key: Uint8Array): void {
  const head = Math.min(bytes.length, -bytes.byteOffset & (WORD_BYTES - 1));
  const count = Math.floor((bytes.length - head) / WORD_BYTES);
  maskBytes(bytes, key, 0, head);
  maskBytes(bytes, key, head + count * WORD_BYTES, bytes.length);
  if (count === 0) return;
  for (let at = 0; at < WORD_BYTES; at++) rotated[at] = key[(head + at) % WORD_BYTES] as number;
  const words = new Int32Array(bytes.buffer, bytes.byteOffset + head, count);
  const word = rotatedWord[0] as number;
  for (let at = 0; at < count; at++) words[at] = (words[at] as number) ^ word;
}

/** `source` may be `output` itself. */
export function mask(source: Uint8Array, key: Uint8Array, output: Uint8Array, offset: number, length: number): void {
  if (source !== output || offset > 0)
    output.set(source.length === length ? source : source.subarray(0, length), offset);
  unmask(output.subarray(offset, offset + length), key);
}

function maskBytes(bytes: Uint8Array, key: Uint8Array, from: number, to: number): void {
  for (let at = from; at < to; at++) bytes[at] = (bytes[at] as number) ^ (key[at % WORD_BYTES] as number);
}
