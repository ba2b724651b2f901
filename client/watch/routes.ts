/**
 * Finds the watches that match a key. The bounds of all ranges divide the key space into *sections*. All keys in a
 * section match the same watches, so results are cached per section.
 */

import { countBefore } from "../../protocol/base/binary-search.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { Wanted } from "./stream.ts";

interface Route<T> extends KeyRange {
  readonly owner: T;
}

export class Routes<T extends { readonly wanted: Wanted }> {
  readonly #routes: readonly Route<T>[];
  /** The first key of each section, ascending. */
  readonly #begins: readonly string[];
  readonly #owners = new Map<number, readonly T[]>();

  constructor(owners: Iterable<T>) {
    this.#routes = [...owners].flatMap((owner) =>
      owner.wanted.ranges.map(({ from, to }) => ({ from: latin1(from), to: to && latin1(to), owner })),
    );
    const ends = this.#routes.flatMap(({ from, to }) => (to === null ? [from] : [from, to]));
    this.#begins = [...new Set(ends)].sort();
  }

  to(key: Uint8Array): readonly T[] {
    const section = this.#sectionOf(latin1(key));
    const known = this.#owners.get(section);
    if (known) return known;
    const begin = this.#begins[section];
    const wanting = this.#routes.filter(
      ({ from, to }) => begin !== undefined && from <= begin && (to === null || begin < to),
    );
    const owners = [...new Set(wanting.map(({ owner }) => owner))];
    this.#owners.set(section, owners);
    return owners;
  }

  /** Returns -1 for a key below the first section. */
  #sectionOf(key: string): number {
    return countBefore(this.#begins, (begin) => begin <= key) - 1;
  }
}
