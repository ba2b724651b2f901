/** Recognises compressed files by their first bytes, so that an error message can name the cause. */
import { latin1 } from "../base/bytes.ts";

export const COMPRESSION_HEAD_BYTES = 10;

const FORMATS = [
  { name: "gzip", magic: ["\x1f\x8b"], unpack: "gunzip -c" },
  { name: "zstd", magic: ["\x28\xb5\x2f\xfd"], unpack: "zstd -dc" },
  { name: "xz", magic: ["\xfd7zXZ\0"], unpack: "xz -dc" },
  { name: "bzip2", magic: [..."123456789"].map((level) => `BZh${level}1AY&SY`), unpack: "bzip2 -dc" },
  { name: "lz4", magic: ["\x04\x22\x4d\x18"], unpack: "lz4 -dc" },
  { name: "zip", magic: ["PK\x03\x04"], unpack: "unzip -p" },
] as const;

export type Compression = (typeof FORMATS)[number];

export function compressionOf(bytes: Uint8Array): Compression | null {
  const head = latin1(bytes.subarray(0, COMPRESSION_HEAD_BYTES));
  return FORMATS.find(({ magic }) => magic.some((start) => head.startsWith(start))) ?? null;
}

/** The text that follows the file name in an error message, or null if the bytes are not compressed. */
export function compressedText(bytes: Uint8Array): string | null {
  const format = compressionOf(bytes);
  return format && `is compressed with ${format.name}; decompress it first (${format.unpack} FILE)`;
}
