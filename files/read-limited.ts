/** Reads a file from another party, which may have any size. */
import { closeSync, openSync, readSync } from "node:fs";
import { JSON_FILE_BYTES_MAX } from "../protocol/base/json-limits.ts";

const PIECE_BYTES = 64 * 1024;

/** Stops once it has more than `bytesMax`, which the caller must then refuse. Also reads pipes. */
export function readLimited(path: string, bytesMax = JSON_FILE_BYTES_MAX): Buffer {
  const file = openSync(path, "r");
  try {
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    const pieces: Buffer[] = [];
    for (let length = 0, read = 1; read > 0 && length <= bytesMax; length += read) {
      read = readSync(file, piece);
      pieces.push(Buffer.from(piece.subarray(0, read)));
    }
    return Buffer.concat(pieces);
  } finally {
    closeSync(file);
  }
}
