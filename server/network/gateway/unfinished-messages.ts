/**
 * Bounds what `ws` holds for messages that have not arrived whole. The oldest one loses its connection, because a
 * correct client finishes its message as fast as its link allows.
 */

/** Far more than all handshakes that can be in progress. */
export const STRANGERS_UNFINISHED_BYTES_MAX = 8 * 1024 * 1024;

export class UnfinishedMessages<Holder> {
  /** In the order in which the messages began. */
  readonly #held = new Map<Holder, number>();
  readonly #bytesMax: number;
  readonly #evict: (holder: Holder) => void;
  #bytes = 0;

  constructor(bytesMax: number, evict: (holder: Holder) => void) {
    this.#bytesMax = bytesMax;
    this.#evict = evict;
  }

  hold(holder: Holder, bytes: number): void {
    this.#bytes += bytes - (this.#held.get(holder) ?? 0);
    this.#held.set(holder, bytes);
    for (const oldest of this.#held.keys()) {
      if (this.#bytes <= this.#bytesMax) return;
      this.release(oldest);
      this.#evict(oldest);
    }
  }

  release(holder: Holder): void {
    this.#bytes -= this.#held.get(holder) ?? 0;
    this.#held.delete(holder);
  }
}
