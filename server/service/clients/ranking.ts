/**
 * A set of per-client items, sorted by a number (the rank) and then by id, so the order is the same on every replica.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { newTree } from "../sorted-tree.ts";
import { numberName } from "../state.ts";

export class Ranking<T extends { readonly id: Digest }> {
  readonly #tree = newTree<T>();

  get size(): number {
    return this.#tree.size;
  }

  get first(): T | undefined {
    const key = this.#tree.minKey();
    return key === undefined ? undefined : this.#tree.get(key);
  }

  add(rank: number, item: T): void {
    this.#tree.set(numberName(rank) + item.id, item);
  }

  /** `rank` must be the one passed to `add`. */
  delete(rank: number, item: T): void {
    this.#tree.delete(numberName(rank) + item.id);
  }
}
