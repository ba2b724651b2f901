/**
 * A hash table outside the heap, from the hash of a name to a 32-bit position. The caller compares the names.
 *
 * Invariant: a lookup examines one bucket. If that is full, the table declines the name, so clients that choose
 * colliding names cannot slow it down.
 */
import { fnv1a } from "../../protocol/base/fnv.ts";

const BUCKET_CELLS = 16;
const CELLS_MIN = 2 * BUCKET_CELLS;
/** With at most half of the cells in use, fewer than one name in a thousand is declined. */
const LOAD_MAX = 1 / 2;
const LOAD_MIN = 1 / 16;

export const NO_CELL = -1;

/** FNV-1a with a final mix. Never 0, which marks a free cell. */
export function hashOfName(name: string): number {
  const hash = fnv1a(name);
  return Math.imul(hash ^ (hash >>> 15), 0x2c1b_3c6d) | 1;
}

/** A cell is a hash and a position. It is named by the index of the hash. */
const CELL_WORDS = 2;
const BUCKET_WORDS = BUCKET_CELLS * CELL_WORDS;

export class NameTable {
  #words = new Int32Array(CELLS_MIN * CELL_WORDS);
  /** A bucket is chosen by the highest bits of a hash. */
  #shift = Math.clz32(CELLS_MIN / BUCKET_CELLS) + 1;
  #size = 0;

  get bytes(): number {
    return this.#words.byteLength;
  }

  /** The first cell with this hash, or the next one after `after`. It is valid until the table changes. */
  find(hash: number, after = NO_CELL): number {
    const first = this.#bucketOf(hash);
    return this.#search(hash, after === NO_CELL ? first : after + CELL_WORDS, first + BUCKET_WORDS);
  }

  positionAt(cell: number): number {
    return this.#words[cell + 1] as number;
  }

  /** False if the name is declined. */
  add(hash: number, position: number): boolean {
    const cells = this.#words.length / CELL_WORDS;
    if (this.#size >= cells * LOAD_MAX) this.#resize(2 * cells);
    return this.#enter(hash, position);
  }

  remove(cell: number): void {
    this.#words[cell] = 0;
    this.#size--;
  }

  /** Frees memory after many removals. Reports the positions of the names that no longer fit. */
  shrink(declined: (position: number) => void): void {
    const cells = this.#words.length / CELL_WORDS;
    if (cells > CELLS_MIN && this.#size < cells * LOAD_MIN) this.#resize(cells / 2, declined);
  }

  #bucketOf(hash: number): number {
    return (hash >>> this.#shift) * BUCKET_WORDS;
  }

  #search(hash: number, from: number, to: number): number {
    const words = this.#words;
    for (let cell = from; cell < to; cell += CELL_WORDS) if (words[cell] === hash) return cell;
    return NO_CELL;
  }

  #enter(hash: number, position: number): boolean {
    const first = this.#bucketOf(hash);
    const cell = this.#search(0, first, first + BUCKET_WORDS);
    if (cell === NO_CELL) return false;
    this.#words[cell] = hash;
    this.#words[cell + 1] = position;
    this.#size++;
    return true;
  }

  /** Growing splits each bucket, so only shrinking can decline a name. */
  #resize(cells: number, declined?: (position: number) => void): void {
    const words = this.#words;
    this.#words = new Int32Array(cells * CELL_WORDS);
    this.#shift = Math.clz32(cells / BUCKET_CELLS) + 1;
    this.#size = 0;
    for (let cell = 0; cell < words.length; cell += CELL_WORDS) {
      const hash = words[cell] as number;
      const position = words[cell + 1] as number;
      if (hash !== 0 && !this.#enter(hash, position)) declined?.(position);
    }
  }
}
