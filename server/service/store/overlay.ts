/**
 * The store together with the changes of one command that are not committed yet. Each operation of a transaction reads through this
 * overlay, so it sees the changes of the operations before it. Nobody else sees these changes before the commit.
 *
 * Invariants
 *  1. The store does not change before `commit`.
 *  2. Every key is changed at most once, except that a key may first be put and then deleted. Transactions that would change a key in
 *     another way twice were refused before (distinct-keys.ts, single-writes.ts).
 */
import { assert } from "../../../protocol/base/errors.ts";
import { entriesIn, merged, newTree, type Tree } from "../sorted-tree.ts";
import type { Scan, Store, StoreHistory, StoreWrite, Version } from "./contract.ts";

type Found = readonly [key: string, version: Version | null];

export class Overlay {
  readonly #store: Store;
  readonly #history: StoreHistory;
  /** The changes in the order in which they were made. */
  readonly #writes: StoreWrite[] = [];
  /** For each write the new version of its key, or null if the key was deleted. */
  readonly #versions: (Version | null)[] = [];
  /** The new versions by key. Only the first `#indexed` writes are in this tree: `#changed` adds the others when somebody reads. */
  #index: Tree<Version | null> | null = null;
  #indexed = 0;

  constructor(store: Store, history: StoreHistory) {
    this.#store = store;
    this.#history = history;
  }

  /** The revision that the changes of this overlay will get. If there are no changes, this is the newest revision of the store. */
  get revision(): number {
    return this.#store.revision + (this.#writes.length > 0 ? 1 : 0);
  }

  /** The newest revision of the store, without the changes of this overlay. A parameter `at` must not be higher than this revision. */
  get committed(): number {
    return this.#store.revision;
  }

  get changes(): number {
    return this.#writes.length;
  }

  get compacted(): number {
    return this.#store.compacted;
  }

  /** Returns the version of a key, or null if it does not exist. Without `at`, this includes the changes of this overlay. */
  find(key: string, at?: number): Version | null {
    const changed = at === undefined ? this.#changed?.get(key) : undefined;
    return changed === undefined ? this.#store.find(key, at) : changed;
  }

  /**
   * Yields the keys of a range with their versions. If `at` is an older revision, keys that did not exist at that revision are also in the
   * result, with the version null. So the caller can count how many keys were examined.
   */
  scanAll(range: Scan, at?: number): Iterable<Found> {
    const found = this.#history.scanAll(range, at);
    if (at !== undefined || !this.#changed) return found;
    return merged(entriesIn(this.#changed, range), found, range.reverse);
  }

  put(key: string, value: Uint8Array, lease: string): Version {
    const before = this.#store.find(key);
    const modRevision = this.#store.revision + 1;
    const version: Version = {
      createRevision: before?.createRevision ?? modRevision,
      modRevision,
      version: (before?.version ?? 0) + 1,
      lease,
      value: () => value,
    };
    this.#change({ key, value, lease }, version);
    return version;
  }

  /** Deletes a key that exists. */
  delete(key: string): void {
    this.#change({ key, value: null, lease: "" }, null);
  }

  /** Writes all changes to the store, at one new revision. Does nothing if there are no changes. */
  commit(): void {
    if (this.#writes.length > 0) this.#store.commit(this.#writes);
  }

  #change(write: StoreWrite, version: Version | null): void {
    this.#writes.push(write);
    this.#versions.push(version);
  }

  /** The new versions of all changed keys, with null for a deleted key. It is null if there are no changes. */
  get #changed(): Tree<Version | null> | null {
    if (this.#writes.length === 0) return null;
    this.#index ??= newTree();
    for (; this.#indexed < this.#writes.length; this.#indexed++) {
      const version = this.#versions[this.#indexed] ?? null;
      const isFirst = this.#index.set((this.#writes[this.#indexed] as StoreWrite).key, version);
      assert(isFirst || version === null, "a transaction changes a key once, or puts and then deletes it");
    }
    return this.#index;
  }
}
