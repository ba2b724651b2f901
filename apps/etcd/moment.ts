/**
 * Completes an operation's result from the history: a store page has at most 10,000 entries and 256 KiB, but etcd
 * clients expect all entries in one response.
 * Invariant: all entries of a response belong to the state that the operation saw.
 */
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import type { StoreEntry, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { type Bounds, contains } from "./key-range.ts";
import { as, type ReadOptions, type Store } from "./store.ts";

export interface Wanted {
  readonly bounds: Bounds;
  /** Infinity for all entries. */
  readonly limit: number;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
}

/** The state of the store that an operation saw. */
export interface Moment {
  /** `first` is the page that the operation itself returned. */
  entries(wanted: Wanted, first: StoreResultOf<"pageAt">): Promise<readonly StoreEntry[]>;
  /** `first` is the operation's own count, which may cover only a part of the range. */
  count(bounds: Bounds, first: StoreResultOf<"counted">): Promise<number>;
  /** The state at another revision; 0 means this one. */
  at(revision: number): Moment;
}

export function pageCommand({ bounds, limit, reverse, keysOnly }: Wanted, revision: number) {
  return {
    type: "rangeAt",
    ...bounds,
    revision,
    limit: Math.min(limit, RANGE_ENTRIES_MAX),
    reverse,
    keysOnly,
  } as const;
}

export class AtRevision implements Moment {
  readonly #store: Store;
  readonly #revision: number;
  readonly #options: ReadOptions;

  constructor(store: Store, revision: number, options: ReadOptions = {}) {
    this.#store = store;
    this.#revision = revision;
    this.#options = options;
  }

  async entries(wanted: Wanted, first: StoreResultOf<"pageAt">): Promise<readonly StoreEntry[]> {
    if (first.next === null || first.entries.length >= wanted.limit) return first.entries;
    const entries: StoreEntry[] = [];
    for await (const page of this.pages(wanted, first)) for (const entry of page.entries) entries.push(entry);
    return entries;
  }

  /** Yields `first` and the following pages, up to the limit. */
  async *pages(wanted: Wanted, first: StoreResultOf<"pageAt">): AsyncGenerator<StoreResultOf<"pageAt">> {
    const { from, to } = wanted.bounds;
    let { limit } = wanted;
    for (let page = first; ;) {
      yield page;
      const { next } = page;
      limit -= page.entries.length;
      if (next === null || limit <= 0) return;
      page = await this.#page({ ...wanted, bounds: wanted.reverse ? { from, to: next } : { from: next, to }, limit });
    }
  }

  async count({ to }: Bounds, first: StoreResultOf<"counted">): Promise<number> {
    let { count, next } = first;
    while (next !== null) {
      const command = { type: "count", from: next, to, revision: this.#revision } as const;
      const more = as("counted", await this.#store.read(command, this.#options));
      count += more.count;
      next = more.next;
    }
    return count;
  }

  at(revision: number): Moment {
    return revision === 0 ? this : new AtRevision(this.#store, revision, this.#options);
  }

  async all(bounds: Bounds, keysOnly: boolean): Promise<readonly StoreEntry[]> {
    const wanted = { bounds, limit: Number.POSITIVE_INFINITY, reverse: false, keysOnly };
    return this.entries(wanted, await this.#page(wanted));
  }

  async #page(wanted: Wanted): Promise<StoreResultOf<"pageAt">> {
    return as("pageAt", await this.#store.readPast(pageCommand(wanted, this.#revision), this.#options));
  }
}

/** A put of one key, or a deletion. */
export interface Change {
  readonly keys: Bounds;
  readonly isPut: boolean;
}

/**
 * The intermediate state inside a transaction, which has no revision. A transaction normally changes a key only once,
 * so each entry is read from the revision before or after it. Neither has a key that the transaction puts and later
 * deletes, so a range with such a key cannot be completed.
 */
export class Between implements Moment {
  readonly #before: AtRevision;
  readonly #after: AtRevision;
  readonly #changed: readonly Change[];

  /** `revision` is the transaction's; `changed` has exactly the keys that it has changed so far. */
  constructor(store: Store, revision: number, changed: readonly Change[]) {
    this.#before = new AtRevision(store, revision - 1);
    this.#after = new AtRevision(store, revision);
    this.#changed = changed;
  }

  async entries(wanted: Wanted, first: StoreResultOf<"pageAt">): Promise<readonly StoreEntry[]> {
    if (first.next === null || first.entries.length >= wanted.limit) return first.entries;
    const entries = await this.#all(wanted.bounds, wanted.keysOnly);
    if (wanted.reverse) entries.reverse();
    return entries.slice(0, wanted.limit);
  }

  async count(bounds: Bounds, first: StoreResultOf<"counted">): Promise<number> {
    return first.next === null ? first.count : (await this.#all(bounds, true)).length;
  }

  at(revision: number): Moment {
    return revision === 0 ? this : this.#before.at(revision);
  }

  async #all(bounds: Bounds, keysOnly: boolean): Promise<StoreEntry[]> {
    const isChanged = ({ key }: StoreEntry): boolean => this.#changed.some(({ keys }) => contains(keys, key));
    const before = (await this.#before.all(bounds, keysOnly)).filter((entry) => !isChanged(entry));
    const after = (await this.#after.all(bounds, keysOnly)).filter(isChanged);
    const deletions = this.#changed.filter(({ isPut }) => !isPut);
    const stillPut = this.#changed.filter(
      ({ isPut, keys: { from } }) =>
        isPut && contains(bounds, from) && !deletions.some(({ keys }) => contains(keys, from)),
    );
    if (after.length < stillPut.length) throw new Error("the transaction has deleted a key that it put in this range");
    return [...before, ...after].sort((a, b) => Buffer.compare(a.key, b.key));
  }
}
