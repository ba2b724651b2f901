/**
 * Cuts long data into pieces for a cipher. node:crypto allocates memory twice for each result. For more than 256 KiB, this memory comes
 * directly from the system (server/launch.sh), which takes longer than the encryption. Memory for short results is used again and again.
 */
export const PIECE_BYTES = 128 * 1024;

/** Returns the pieces in order. They share the memory of `data`. */
export function piecesOf(data: Uint8Array): Uint8Array[] {
  if (data.length <= PIECE_BYTES) return [data];
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < data.length; at += PIECE_BYTES) pieces.push(data.subarray(at, at + PIECE_BYTES));
  return pieces;
}
