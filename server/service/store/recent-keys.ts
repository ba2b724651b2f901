/** The slots of recently used keys. It holds the key table's own strings, so an entry has a fixed size. */
import type { MemoTable } from "../../../protocol/base/memo.ts";

/** About 7 MiB. An unbounded Map could add 20% or more to the memory used for keys. */
const RECENT_KEYS_MAX = 1 << 18;

export class RecentKeys implements MemoTable<string, number> {
  readonly #slots = new Map<string, number>();
  readonly #names: readonly string[];

  /** `names` has the keys by slot. */
  constructor(names: readonly string[]) {
    this.#names = names;
  }

  get(key: string): number | undefined {
    return this.#slots.get(key);
  }

  /** Does not keep the caller's string, which would be a second copy of the key. */
  set(_key: string, slot: number): void {
    if (this.#slots.size >= RECENT_KEYS_MAX) this.#slots.clear();
    this.#slots.set(this.#names[slot] as string, slot);
  }

  delete(key: string): void {
    this.#slots.delete(key);
  }
}
