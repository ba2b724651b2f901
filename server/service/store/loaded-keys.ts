/**
 * Speeds up loading a state. Keys arrive in the order of their changes, so searching a tree for each would miss the CPU
 * cache at most levels. They are looked up in a hash table instead, and sorted once at the end.
 */

/** Bounds the pause for sorting to a few seconds. Also, a slot and a digit of `sort` must fit into 53 bits. */
const SLOTS_MAX = 2_000_000;
/** In a table that is at most half full, only keys that were chosen to collide need more. */
const PROBES_MAX = 40;
const DIGIT_CHARACTERS = 4;
/** Fewer keys are sorted by insertion. */
const RADIX_KEYS_MIN = 10;
/** Each digit costs a pass over the keys. Beyond this depth, native comparisons skip a common prefix much faster. */
const RADIX_DEPTH_MAX = 64;
/** A tree takes about three words of heap for each key. */
const BALLAST = { keys: 16_384, words: 3 * 16_384 } as const;

/** FNV-1a, folded so that the low bits depend on all others. */
export function hashKey(key: string): number {
  let hash = 0x811c_9dc5 | 0;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x0100_0193);
  return hash ^ (hash >>> 15);
}

/** Maps keys to slots, with quadratic probing. A `Map` would not fit beside a state that nearly fills the heap. */
export class LoadedKeys {
  readonly #names: readonly string[];
  /** Pairs of a hash and a slot plus 1. */
  #table = new Int32Array(2 * 8);
  /** Occupies the heap that the trees will need, so that too many keys cause MEMORY_FULL and not a later abort. */
  readonly #ballast: unknown[] = [];
  #size = 0;

  /** `names` has the keys by slot. */
  constructor(names: readonly string[]) {
    this.#names = names;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * The key's slot, which is `free` for a new key. Null if the caller must change to trees: there are too many keys, or
   * too many collisions, which clients can cause.
   */
  findOrAdd(key: string, free: number): number | null {
    if (free >= SLOTS_MAX) return null;
    if (4 * this.#size >= this.#table.length) this.#grow();
    const table = this.#table;
    const mask = table.length - 1;
    const hash = hashKey(key);
    for (let probe = 1, at = (hash << 1) & mask; probe <= PROBES_MAX; at = (at + 2 * probe++) & mask) {
      const slot = (table[at + 1] as number) - 1;
      if (slot < 0) {
        table[at] = hash;
        table[at + 1] = free + 1;
        if (++this.#size % BALLAST.keys === 0) this.#ballast.push(new Array(BALLAST.words));
        return free;
      }
      if (table[at] === hash && this.#names[slot] === key) return slot;
    }
    return null;
  }

  /** The slots in key order. This must be the last call. */
  finish(): Uint32Array {
    this.#ballast.length = 0;
    const slots = new Uint32Array(this.#size);
    for (let slot = 0, at = 0; at < slots.length; slot++) if (this.#names[slot] !== "") slots[at++] = slot;
    sort(slots, this.#names, new Float64Array(this.#table.buffer));
    return slots;
  }

  #grow(): void {
    const old = this.#table;
    const table = new Int32Array(2 * old.length);
    const mask = table.length - 1;
    for (let from = 0; from < old.length; from += 2) {
      if (old[from + 1] === 0) continue;
      let at = ((old[from] as number) << 1) & mask;
      for (let probe = 1; table[at + 1] !== 0; probe++) at = (at + 2 * probe) & mask;
      table[at] = old[from] as number;
      table[at + 1] = old[from + 1] as number;
    }
    this.#table = table;
  }
}

/**
 * A radix sort of distinct keys. It packs a digit and the slot into one number, because numbers are sorted natively.
 */
function sort(slots: Uint32Array, names: readonly string[], packed: Float64Array): void {
  const runs = [{ from: 0, to: slots.length, depth: 0 }];
  for (let run = runs.pop(); run; run = runs.pop()) {
    const { from, to, depth } = run;
    let isSorted = true;
    for (let at = from; at < to; at++) {
      const slot = slots[at] as number;
      packed[at] = digitOf(names[slot] as string, depth) * SLOTS_MAX + slot;
      isSorted &&= at === from || (packed[at - 1] as number) < (packed[at] as number);
    }
    if (!isSorted) packed.subarray(from, to).sort();
    for (let at = from; at < to;) {
      const begin = at;
      const base = Math.floor((packed[at] as number) / SLOTS_MAX) * SLOTS_MAX;
      for (; at < to && (packed[at] as number) < base + SLOTS_MAX; at++) slots[at] = (packed[at] as number) - base;
      if (at - begin < RADIX_KEYS_MIN) sortByInsertion(slots, names, begin, at);
      else if (depth < RADIX_DEPTH_MAX) runs.push({ from: begin, to: at, depth: depth + DIGIT_CHARACTERS });
      else slots.subarray(begin, at).sort((a, b) => ((names[a] as string) < (names[b] as string) ? -1 : 1));
    }
  }
}

/** In base 257, because the end of a key sorts before a zero byte. */
function digitOf(key: string, from: number): number {
  let digit = 0;
  for (let at = from; at < from + DIGIT_CHARACTERS; at++)
    digit = digit * 257 + (at < key.length ? key.charCodeAt(at) + 1 : 0);
  return digit;
}

function sortByInsertion(slots: Uint32Array, names: readonly string[], from: number, to: number): void {
  for (let next = from + 1; next < to; next++) {
    const slot = slots[next] as number;
    const key = names[slot] as string;
    let at = next;
    for (; at > from && key < (names[slots[at - 1] as number] as string); at--) slots[at] = slots[at - 1] as number;
    slots[at] = slot;
  }
}
