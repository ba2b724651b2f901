/** The allocator for changes that wait to be written. */

const SLAB_BYTES = 64 * 1024;
const PACKED_BYTES_MAX = 4 * 1024;
/** Up to this length, a separate array is cheaper than a view into a slab. */
const TINY_BYTES_MAX = 16;

/**
 * Copies small byte strings into shared *slabs*, which saves allocations and frees their network buffers. A slab lives
 * as long as any of its strings, so an arena's strings should have similar lifetimes.
 */
export class Arena {
  #slab = new ArrayBuffer(0);
  #used = SLAB_BYTES;

  copy(bytes: Uint8Array): Uint8Array {
    const { length } = bytes;
    if (length > PACKED_BYTES_MAX || length <= TINY_BYTES_MAX) return new Uint8Array(bytes);
    if (this.#used + length > SLAB_BYTES) {
      this.#slab = new ArrayBuffer(SLAB_BYTES);
      this.#used = 0;
    }
    const copy = new Uint8Array(this.#slab, this.#used, length);
    copy.set(bytes);
    this.#used += length;
    return copy;
  }
}
