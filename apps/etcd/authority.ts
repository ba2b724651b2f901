/**
 * Repairs an `:authority` that is not valid, in a header block of HTTP/2 (HPACK, RFC 7541). The Go client of etcd 3.5.0
 * sends `#initially=[ENDPOINTS]`. etcd ignores the header, but Node.js resets the stream, without an event or an option
 * against it.
 *
 * Each forbidden character becomes "_". The value keeps its length, so the dynamic tables of both sides evict the same
 * entries, and a later reference to the entry yields the repaired value.
 */

const AUTHORITY_INDEX = 1;
/** RFC 3986, section 3.2, without user information. */
const FORBIDDEN = /[^\w\-.~%!$&'()*+,;=:[\]]/g;
const HUFFMAN_FLAG = 0x80;
const LENGTH_MASK = 0x7f;

/**
 * HPACK's Huffman code is canonical, so the symbols of each code length define it. "?" stands for those that are
 * forbidden anyway.
 */
const SYMBOLS_BY_BITS: Readonly<Record<number, string>> = {
  5: "012aceiost",
  6: " %-./3456789=A_bdfghlmnpru",
  7: ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
  8: "&*,;XZ",
  10: '!"()?',
  11: "'+|",
  12: "#>",
  13: "\0$@[]~",
  14: "^}",
  15: "<`{",
  ...Object.fromEntries(
    [3, 8, 13, 26, 29, 12, 4, 15, 19, 29, 0, 4].map((count, longer) => [19 + longer, "?".repeat(count)]),
  ),
};

/**
 * Returns `block` itself unless a whole `:authority` in it needs the repair. Node.js rejects whatever else is wrong.
 */
export function repairAuthority(block: Buffer): Buffer {
  const reader = new FieldReader(block);
  while (reader.at < block.length) {
    const first = block.readUInt8(reader.at);
    const isReference = first >= 0x80;
    const isTableSize = first >> 5 === 1;
    if (isReference || isTableSize) {
      reader.readInteger(isReference ? 0x7f : 0x1f);
      continue;
    }
    const index = reader.readInteger(first >= 0x40 ? 0x3f : 0x0f);
    const isAuthority = index === 0 ? decodeString(reader.readString()) === ":authority" : index === AUTHORITY_INDEX;
    const start = reader.at;
    const value = reader.readString();
    if (!isAuthority || reader.at > block.length) continue;
    const given = decodeString(value);
    const repaired = given.replace(FORBIDDEN, "_");
    if (repaired === given) break;
    return Buffer.concat([block.subarray(0, start), encodeString(repaired), block.subarray(reader.at)]);
  }
  return block;
}

interface EncodedString {
  readonly isHuffman: boolean;
  readonly bytes: Buffer;
}

/** A field that is cut off leaves `at` beyond the end. */
class FieldReader {
  at = 0;
  readonly #block: Buffer;

  constructor(block: Buffer) {
    this.#block = block;
  }

  readInteger(mask: number): number {
    let value = (this.#block[this.at++] ?? 0) & mask;
    if (value < mask) return value;
    for (let shift = 0; shift < 32; shift += 7) {
      const byte = this.#block[this.at++] ?? 0;
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    this.at = Number.POSITIVE_INFINITY;
    return value;
  }

  readString(): EncodedString {
    const isHuffman = (this.#block[this.at] ?? 0) >= HUFFMAN_FLAG;
    const length = this.readInteger(LENGTH_MASK);
    this.at += length;
    return { isHuffman, bytes: this.#block.subarray(this.at - length, this.at) };
  }
}

function decodeString({ isHuffman, bytes }: EncodedString): string {
  if (!isHuffman) return bytes.toString("latin1");
  let text = "";
  let bits = 0;
  /** The position of the bits read so far among the codes of their length. */
  let rank = 0;
  for (const byte of bytes) {
    for (let shift = 7; shift >= 0; shift--) {
      rank = 2 * rank + ((byte >> shift) & 1);
      const symbols = SYMBOLS_BY_BITS[++bits] ?? "";
      if (rank >= symbols.length) {
        rank -= symbols.length;
        continue;
      }
      text += symbols[rank];
      bits = 0;
      rank = 0;
    }
  }
  return text;
}

function encodeString(text: string): Buffer {
  const length = [Math.min(text.length, LENGTH_MASK)];
  for (let rest = text.length - LENGTH_MASK; rest >= 0; rest = rest < 0x80 ? -1 : rest >> 7)
    length.push(rest < 0x80 ? rest : rest | 0x80);
  return Buffer.concat([Buffer.from(length), Buffer.from(text, "latin1")]);
}
