/**
 * A sorted list of items. Each item contains the id of a client. The items are sorted by a number (the rank). Items with the same rank are
 * sorted by the client's id. The order is the same on every replica.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { numberKey } from "./client-records.ts";
import { newTree } from "./sorted-tree.ts";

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
    this.#tree.set(numberKey(rank) + item.id, item);
  }

  /** Removes an item. `rank` must be the same number as in the call of `add`. */
  delete(rank: number, item: T): void {
    this.#tree.delete(numberKey(rank) + item.id);
  }
}
