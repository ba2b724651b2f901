/**
 * Buffers the changes loaded at startup for one tree, in order. Inserting them directly would make startup 50% slower,
 * and a Map would fill the heap.
 */
import { type Digest, latin1Slice } from "../../protocol/base/bytes.ts";
import { release } from "../../protocol/proofs/tree.ts";
import { HASH_BYTES, writeText } from "../../protocol/proofs/tree-hashes.ts";

/** A key with the hash of its leaf, or with null if it was deleted. */
export type LeafChange = [key: string, hash: Digest | null];

const PAGE_CHANGES = 1_024;
/** The bytes stored per change: the hash, and a flag byte that is 1 if the hash is present. */
const CHANGE_BYTES = HASH_BYTES + 1;
/** The size of a key's array slot, including a growing array's spare capacity. */
const POINTER_BYTES = 12;

export class LoadedChanges {
  readonly #pages: { readonly keys: string[]; readonly hashes: Uint8Array<ArrayBuffer> }[] = [];

  get memoryBytes(): { readonly heap: number; readonly arrays: number } {
    const changes = this.#pages.length * PAGE_CHANGES;
    return { heap: POINTER_BYTES * changes, arrays: CHANGE_BYTES * changes };
  }

  add(key: string, hash: Digest | null): void {
    let page = this.#pages[this.#pages.length - 1];
    if (page === undefined || page.keys.length === PAGE_CHANGES) {
      page = { keys: [], hashes: Buffer.alloc(CHANGE_BYTES * PAGE_CHANGES) };
      this.#pages.push(page);
    }
    if (hash !== null) page.hashes[writeText(page.hashes, CHANGE_BYTES * page.keys.length, hash)] = 1;
    page.keys.push(key);
  }

  /** Frees each page after yielding its changes, so that the tree can use the memory. */
  *take(): Generator<LeafChange> {
    for (let page = this.#pages.shift(); page !== undefined; page = this.#pages.shift()) {
      for (const [index, key] of page.keys.entries()) {
        const end = CHANGE_BYTES * index + HASH_BYTES;
        yield [key, page.hashes[end] === 1 ? latin1Slice(page.hashes, end - HASH_BYTES, end) : null];
      }
      release(page.hashes.buffer);
    }
  }
}
