/**
 * `ValueCache` is a cache for values (protocol section 6, "a bounded cache of values"). `Arena` is memory for byte strings that are
 * freed together. It copies small byte strings into large blocks of memory (*slabs*), because one allocation for each slab takes less time
 * than one for each value. Because each value is a copy, the network buffer that contained the value can be freed.
 */

const SLAB_BYTES = 64 * 1024;
const PACKED_BYTES_MAX = 4 * 1024;
/**
 * Byte strings up to this length are not copied into a slab. They get their own array, because a small array costs less than a part of a
 * slab.
 */
const TINY_BYTES_MAX = 16;

/**
 * Copies byte strings into *slabs*, which are large blocks of memory. The memory of a slab is freed only when none of its strings is used
 * any more. So the strings of one arena should be released at about the same time.
 */
export class Arena {
  #slab = new Uint8Array(0);
  #used = 0;

  copy(bytes: Uint8Array): Uint8Array {
    const { length } = bytes;
    if (length > PACKED_BYTES_MAX || length <= TINY_BYTES_MAX) return new Uint8Array(bytes);
    if (this.#used + length > this.#slab.length) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#used = 0;
    }
    const copy = this.#slab.subarray(this.#used, this.#used + length);
    copy.set(bytes);
    this.#used += length;
    return copy;
  }
}

/** About how many bytes a Map entry and a Uint8Array object take, in addition to the bytes of key and value. */
const ENTRY_BYTES = 128;

/**
 * A cache of recently used values by key. It has two generations. When the values in the young generation have half of `bytesMax` bytes,
 * the whole old generation is removed, and the young one becomes the old one. Each generation has its own arena, so its memory is freed
 * completely when it is removed.
 */
export class ValueCache {
  readonly #generationBytesMax: number;
  #young = new Map<string, Uint8Array>();
  #old = new Map<string, Uint8Array>();
  #youngBytes = 0;
  #arena = new Arena();

  constructor(bytesMax: number) {
    this.#generationBytesMax = bytesMax / 2;
  }

  get isEmpty(): boolean {
    return this.#young.size === 0 && this.#old.size === 0;
  }

  get(key: string): Uint8Array | undefined {
    const young = this.#young.get(key);
    if (young) return young;
    const old = this.#old.get(key);
    if (old) this.set(key, old);
    return old;
  }

  set(key: string, value: Uint8Array): void {
    const bytes = key.length + value.length + ENTRY_BYTES;
    if (bytes > this.#generationBytesMax) {
      this.delete(key);
      return;
    }
    if (this.#youngBytes + bytes > this.#generationBytesMax) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
      this.#arena = new Arena();
    }
    this.#young.set(key, this.#arena.copy(value));
    this.#youngBytes += bytes;
  }

  /** Replaces a value that is in the cache. Does not add a new value, because many values are written but never read. */
  refresh(key: string, value: Uint8Array): void {
    if (this.#young.has(key) || this.#old.has(key)) this.set(key, value);
  }

  delete(key: string): void {
    if (this.isEmpty) return;
    this.#young.delete(key);
    this.#old.delete(key);
  }
}
