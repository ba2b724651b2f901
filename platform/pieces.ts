/** Collects the pieces of a message. Its memory follows the bytes, even if a sender delivers them one at a time. */

/** Each piece costs about 100 bytes of heap, so this many are joined into one. */
const LOOSE_MAX = 1_024;

export class Pieces {
  readonly #joined: Buffer[] = [];
  #loose: Uint8Array[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  push(piece: Uint8Array): void {
    this.#bytes += piece.length;
    if (this.#loose.push(piece) < LOOSE_MAX) return;
    this.#joined.push(Buffer.concat(this.#loose));
    this.#loose = [];
  }

  join(): Buffer {
    return Buffer.concat([...this.#joined, ...this.#loose]);
  }
}
