/**
 * Cuts long data into pieces for a cipher. node:crypto allocates twice for each result, and above 256 KiB this memory
 * comes directly from the system (server/launch.sh), which takes longer than the encryption.
 */
export const PIECE_BYTES = 128 * 1024;

/** The pieces share the memory of `data`. */
export function piecesOf(data: Uint8Array): Uint8Array[] {
  if (data.length <= PIECE_BYTES) return [data];
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < data.length; at += PIECE_BYTES) pieces.push(data.subarray(at, at + PIECE_BYTES));
  return pieces;
}
