/**
 * A hash table outside the heap, from the hash of a name to a 32-bit position. The caller compares the names.
 *
 * Invariant: a lookup examines one bucket. If that is full, the table declines the name, so clients that choose
 * colliding names cannot slow it down.
 */

const BUCKET_CELLS = 16;
const CELLS_MIN = 4 * BUCKET_CELLS;
/** With at most half of the cells in use, fewer than one name in a thousand is declined. */
const LOAD_MAX = 1 / 2;
const LOAD_MIN = 1 / 16;

export const NO_CELL = -1;

/** FNV-1a with a final mix. Never 0, which marks a free cell. */
export function hashOfName(name: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x0100_0193);
  return Math.imul(hash ^ (hash >>> 15), 0x2c1b_3c6d) | 1;
}

export class NameTable {
  #hashes = new Int32Array(CELLS_MIN);
  #positions = new Int32Array(CELLS_MIN);
  /** A bucket is chosen by the highest bits of a hash. */
  #shift = Math.clz32(CELLS_MIN / BUCKET_CELLS) + 1;
  #size = 0;

  get bytes(): number {
    return this.#hashes.byteLength + this.#positions.byteLength;
  }

  /** The first cell with this hash, or the next one after `after`. It is valid until the table changes. */
  find(hash: number, after = NO_CELL): number {
    const first = this.#bucketOf(hash);
    const hashes = this.#hashes;
    for (let cell = Math.max(first, after + 1); cell < first + BUCKET_CELLS; cell++)
      if (hashes[cell] === hash) return cell;
    return NO_CELL;
  }

  positionAt(cell: number): number {
    return this.#positions[cell] as number;
  }

  /** False if the name is declined. */
  add(hash: number, position: number): boolean {
    const cells = this.#hashes.length;
    if (this.#size >= cells * LOAD_MAX) this.#resize(2 * cells);
    return this.#enter(hash, position);
  }

  remove(cell: number): void {
    this.#hashes[cell] = 0;
    this.#size--;
  }

  /** Frees memory after many removals. Reports the positions of the names that no longer fit. */
  shrink(declined: (position: number) => void): void {
    const cells = this.#hashes.length;
    if (cells > CELLS_MIN && this.#size < cells * LOAD_MIN) this.#resize(cells / 2, declined);
  }

  #bucketOf(hash: number): number {
    return (hash >>> this.#shift) * BUCKET_CELLS;
  }

  #enter(hash: number, position: number): boolean {
    const first = this.#bucketOf(hash);
    const hashes = this.#hashes;
    for (let cell = first; cell < first + BUCKET_CELLS; cell++) {
      if (hashes[cell] !== 0) continue;
      hashes[cell] = hash;
      this.#positions[cell] = position;
      this.#size++;
      return true;
    }
    return false;
  }

  /** Growing splits each bucket, so only shrinking can decline a name. */
  #resize(cells: number, declined?: (position: number) => void): void {
    const hashes = this.#hashes;
    const positions = this.#positions;
    this.#hashes = new Int32Array(cells);
    this.#positions = new Int32Array(cells);
    this.#shift = Math.clz32(cells / BUCKET_CELLS) + 1;
    this.#size = 0;
    for (let cell = 0; cell < hashes.length; cell++) {
      const hash = hashes[cell] as number;
      const position = positions[cell] as number;
      if (hash !== 0 && !this.#enter(hash, position)) declined?.(position);
    }
  }
}
