/**
 * The store with an index of keys by lease (docs/internals/store.md, "Leases"). Every write of a key must go through
 * it.
 *
 * Invariant: the index has exactly the existing keys with a lease, sorted within each lease.
 */
import { newTree, type Tree } from "../sorted-tree.ts";
import type { Scan, Store, StoreWrite, Version } from "./contract.ts";

/** The approximate overhead of a key in the index. */
const INDEXED_BYTES = 60;

/** Runs `commit` with the stamp of the key's last writer, so that its owner and quota stay the same. */
type AsWriterOf = (key: string, commit: () => void) => void;

export class LeasedStore implements Store {
  readonly #store: Store;
  readonly #check: (writes: readonly StoreWrite[]) => void;
  readonly #asWriterOf: AsWriterOf;
  /** Keys by lease id. Most leases have one key and need no tree. */
  readonly #keys = new Map<string, string | Tree<true>>();
  #size = 0;

  /** `check` sees the writes of each command before they are committed, and may throw a `Refusal`. */
  constructor(
    store: Store,
    check: (writes: readonly StoreWrite[]) => void = () => undefined,
    asWriterOf: AsWriterOf = (_, commit) => commit(),
  ) {
    this.#asWriterOf = asWriterOf;
    this.#store = store;
    this.#check = check;
  }

  get revision(): number {
    return this.#store.revision;
  }

  get compacted(): number {
    return this.#store.compacted;
  }

  get heldBytes(): number {
    return this.#size * INDEXED_BYTES;
  }

  find(key: string, at?: number): Version | null {
    return this.#store.find(key, at);
  }

  scan(range: Scan, at?: number): Iterable<readonly [key: string, version: Version]> {
    return this.#store.scan(range, at);
  }

  commit(writes: readonly StoreWrite[]): number {
    this.#check(writes);
    // Track leases within this commit, because it may put a key and then delete it.
    const moved = writes.length > 1 ? new Map<string, string>() : null;
    for (const { key, value, lease } of writes) {
      const before = this.#keys.size === 0 ? "" : (moved?.get(key) ?? this.#store.find(key)?.lease ?? "");
      const after = value === null ? "" : lease;
      if (before === after) continue;
      if (value !== null) moved?.set(key, after);
      if (before !== "") this.#remove(before, key);
      // The index shares the store's strings. For a new key, the store will keep this very string.
      if (after !== "") this.#add(after, this.#store.intern?.(key) ?? key);
    }
    return this.#store.commit(writes);
  }

  /** Deletes keys attached to this lease in a single revision, and returns that revision. */
  deleteUnder(lease: string, keys: readonly string[]): number {
    for (const key of keys) this.#remove(lease, key);
    return this.#store.commit(keys.map((key) => ({ key, value: null, lease: "" })));
  }

  /**
   * Writes the key again without its lease, at a revision of its own. With `anew`, it is deleted at the revision
   * before, and so gets a new createRevision. Returns the length of key and value.
   */
  detach(lease: string, key: string, { anew = false } = {}): number {
    const value = (this.#store.find(key) as Version).value();
    this.#remove(lease, key);
    this.#asWriterOf(key, () => {
      if (anew) this.#store.commit([{ key, value: null, lease: "" }]);
      this.#store.commit([{ key, value, lease: "" }]);
    });
    return key.length + value.length;
  }

  /** Builds the index after loading. False if a key has a lease that does not exist. */
  index(exists: (lease: string) => boolean): boolean {
    for (const [key, { lease }] of this.#store.scan({ from: "", to: null, reverse: false })) {
      if (lease === "") continue;
      if (!exists(lease)) return false;
      this.#add(lease, key);
    }
    return true;
  }

  #add(lease: string, key: string): void {
    const keys = this.#keys.get(lease);
    this.#size += 1;
    if (keys === undefined) this.#keys.set(lease, key);
    else if (typeof keys !== "string") keys.set(key, true);
    else {
      const tree = newTree<true>();
      tree.set(keys, true);
      tree.set(key, true);
      this.#keys.set(lease, tree);
    }
  }

  #remove(lease: string, key: string): void {
    const keys = this.#keys.get(lease);
    this.#size -= 1;
    if (typeof keys === "object") keys.delete(key);
    if (typeof keys === "string" || keys?.isEmpty) this.#keys.delete(lease);
  }

  hasKeys(lease: string): boolean {
    return this.#keys.has(lease);
  }

  keysOf(lease: string, from = ""): Iterable<string> {
    const keys = this.#keys.get(lease) ?? "";
    if (typeof keys === "string") return keys === "" || keys < from ? [] : [keys];
    return keys.keys(from);
  }
}
