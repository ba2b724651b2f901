/** The CRC-32 of zlib, also on the versions of Node.js that do not offer it: 21, and 22 before 22.2. */
import zlib from "node:zlib";

const POLYNOMIAL = 0xedb88320;
let table: Uint32Array | undefined;

/** `previous` is the checksum of the bytes before these. */
export function computeCrc32(bytes: Uint8Array, previous = 0): number {
  table ??= Uint32Array.from({ length: 256 }, (_, byte) => {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    return crc;
  });
  let crc = ~previous;
  for (let at = 0; at < bytes.length; at++) crc = (table[(crc ^ (bytes[at] as number)) & 0xff] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}

export const crc32: typeof computeCrc32 = zlib.crc32 ?? computeCrc32;
