/** Reads a file from another party, which may have any size. */
import { closeSync, openSync, readSync } from "node:fs";
import { JSON_FILE_BYTES_MAX } from "../protocol/base/json-limits.ts";

const PIECE_BYTES = 64 * 1024;
const POLL_MS = 10;

/**
 * Stops reading after more than `bytesMax` bytes; the caller must check the length. Also reads pipes and open
 * descriptors.
 */
export function readLimited(path: string | number, bytesMax = JSON_FILE_BYTES_MAX): Buffer {
  const file = typeof path === "number" ? path : openSync(path, "r");
  try {
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    const pieces: Buffer[] = [];
    for (let length = 0, read = 1; read > 0 && length <= bytesMax; length += read) {
      read = readPiece(file, piece);
      pieces.push(Buffer.from(piece.subarray(0, read)));
    }
    return Buffer.concat(pieces);
  } finally {
    if (file !== path) closeSync(file);
  }
}

/** Retries on EAGAIN, because Node.js makes stdin non-blocking. */
function readPiece(file: number, piece: Buffer): number {
  for (;;) {
    try {
      return readSync(file, piece);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
    }
  }
}
