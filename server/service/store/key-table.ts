/**
 * All keys of the store in byte order. Each key has a number, its *slot*. For each slot, the columns contain data about the newest version
 * of the key, and the places where the versions of the key are stored. All keys are in sorted trees. Recently used keys are also in a Map,
 * because a look-up in the Map takes only 1/4 of the time of a search in a tree.
 *
 * A key that was deleted keeps its slot as long as older versions of it can be read. The `version` of such a key is 0. Deleted keys are in
 * a tree of their own. So a read of the newest revision takes no time for them, even if a client has just deleted a million keys.
 */
import { assert } from "../../../protocol/base/errors.ts";
import { deleteAll, entriesIn, merged, newTree, sortedKeys } from "../sorted-tree.ts";
import { Column, Field, float64, uint16, uint32 } from "./column.ts";
import type { Scan } from "./contract.ts";

/**
 * The greatest number of keys in the Map of recently used keys. Without this limit, the Map could need 1/5 of the memory of all keys, or
 * more.
 */
const RECENT_KEYS_MAX = 1 << 18;
/** About how many bytes a key takes in the heap, in addition to its own bytes. */
const KEY_ENTRY_BYTES = 100;

export class KeyTable {
  /** The keys that exist. */
  readonly #order = newTree<number>();
  /** The deleted keys whose older versions can still be read. */
  readonly #deleted = newTree<number>();
  /**
   * The slots of deleted keys that are still in `#order`. `settle` moves all of them to `#deleted` at once, because this takes less time.
   */
  #retired: number[] = [];
  readonly #recent = new Map<string, number>();
  readonly #names: string[] = [];
  readonly #free: number[] = [];
  #keyBytes = 0;
  /**
   * The key that was looked up last, and its slot. They are kept because a key is often read and then written, which needs the same look-up
   * twice.
   */
  #lastKey = "";
  #lastSlot: number | undefined = undefined;
  readonly #numbers = new Column(float64, 4);
  /** The createRevision and the version number of each key's newest version. */
  readonly createRevisions = new Field(this.#numbers, 0);
  readonly versions = new Field(this.#numbers, 1);
  /**
   * The log of changes does not contain the oldest versions. For each key, these columns contain the revision of the newest version that is
   * not in the log, and the index of this version within its revision. The revision is 0 if there is no such version.
   */
  readonly baseRevisions = new Field(this.#numbers, 2);
  readonly baseIndexes = new Column(uint16);
  /** The size of the entry of that version. */
  readonly baseBytes = new Column(uint32);
  /** The position of the key's newest change in the log, or 0 if the log has none. */
  readonly changes = new Field(this.#numbers, 3);
  /** The ids of leases by slot, for keys that have a lease. */
  readonly leases = new Map<number, string>();

  get size(): number {
    return this.#order.size + this.#deleted.size;
  }

  /** About how many bytes all keys take in the heap. */
  get heldBytes(): number {
    return this.#keyBytes + this.size * KEY_ENTRY_BYTES;
  }

  slot(key: string): number | undefined {
    if (key === this.#lastKey) return this.#lastSlot;
    let slot = this.#recent.get(key);
    if (slot === undefined) {
      slot = this.#order.get(key) ?? this.#deleted.get(key);
      if (slot !== undefined) this.#used(key, slot);
    }
    this.#lastKey = key;
    this.#lastSlot = slot;
    return slot;
  }

  key(slot: number): string {
    const name = this.#names[slot];
    assert(name !== undefined, "a slot belongs to a key");
    return name;
  }

  /** Adds a key that is not in the table yet. Returns its slot. */
  add(key: string): number {
    const slot = this.#free.pop() ?? this.#names.length;
    this.#names[slot] = key;
    this.#order.set(key, slot);
    this.#keyBytes += key.length;
    this.#lastKey = "";
    this.#used(key, slot);
    return slot;
  }

  remove(slot: number): void {
    this.settle();
    const key = this.key(slot);
    this.#order.delete(key);
    this.#deleted.delete(key);
    this.#recent.delete(key);
    this.#lastKey = "";
    this.#keyBytes -= key.length;
    this.#names[slot] = "";
    this.#free.push(slot);
    for (const column of [
      this.createRevisions,
      this.versions,
      this.baseRevisions,
      this.baseIndexes,
      this.baseBytes,
      this.changes,
    ]) {
      column.set(slot, 0);
    }
    this.leases.delete(slot);
  }

  /** Call this when the newest change of a key deletes it. The key keeps its slot, because its older versions can still be read. */
  retire(slot: number): void {
    this.#retired.push(slot);
  }

  /** Moves the keys that were deleted to the tree of deleted keys. Call this at the end of each batch, so that it never takes long. */
  settle(): void {
    if (this.#retired.length === 0) return;
    const keys = sortedKeys(this.#retired.map((slot) => this.key(slot)));
    this.#retired = [];
    deleteAll(this.#order, keys, (key, slot) => this.#deleted.set(key, slot));
  }

  /** Call this when a key that was deleted is written again. */
  revive(slot: number): void {
    this.settle();
    const key = this.key(slot);
    this.#deleted.delete(key);
    this.#order.set(key, slot);
  }

  /** Returns the existing keys of a range with their slots, in order or in reverse order. */
  range(scan: Scan): Iterable<readonly [key: string, slot: number]> {
    this.settle();
    return entriesIn(this.#order, scan);
  }

  /** Like `range`, but also returns the deleted keys whose older versions can still be read. */
  rangeWithDeleted(scan: Scan): Iterable<readonly [key: string, slot: number]> {
    this.settle();
    return merged(entriesIn(this.#deleted, scan), entriesIn(this.#order, scan), scan.reverse);
  }

  #used(key: string, slot: number): void {
    if (this.#recent.size >= RECENT_KEYS_MAX) this.#recent.clear();
    this.#recent.set(key, slot);
  }
}
