/**
 * Decides when the store's index is saved, and restores it at startup (docs/internals/store.md, "The saved index").
 *
 * Invariants
 * 1. The *head* names the parts of the index after one instance. Every other part is deleted by the next update.
 * 2. Parts of a stored head are never overwritten: their names include the instance, and an unusable head is deleted
 *    first.
 * 3. An update reuses existing log parts, so its cost depends on the number of keys, not on the history.
 */
import { Malformed } from "../../../protocol/base/errors.ts";
import { numberName } from "../state.ts";
import type { IndexChange, IndexUpdate, ServiceIndex } from "./contract.ts";
import type { CountedEntries } from "./counted-entries.ts";
import { changeName, KEY_SPACE } from "./entries.ts";
import { decodeHead, encodeHead, type Head, type HeadNumbers, partsOf, restorePart } from "./index-parts.ts";
import type { KeyIndex } from "./key-index.ts";

/** The name of the saved index's head record, which sorts before all parts. */
const HEAD = "";
/** The minimum number of changes between saves of the index. Startup loads this many in about half a second. */
const CHANGES_MIN = 100_000;
/** Saving the index writes all keys, so it waits for one change per four keys to keep the amortized cost low. */
const CHANGES_PER_KEY = 1 / 4;

interface Revisions {
  readonly revision: number;
  readonly founded: number;
}

export interface IndexedStore {
  revisions(): Revisions & { readonly removed: number };
  restore(revisions: Revisions): void;
}

export class SavedIndex implements ServiceIndex {
  readonly #index: KeyIndex;
  readonly #entries: CountedEntries;
  readonly #store: IndexedStore;
  #head: Head | null = null;
  /** Unreferenced parts that may still be on disk. */
  readonly #unused = new Set<string>();
  #restoredParts = 0;
  /** The log's bounds at the last attempt to save it, even an abandoned one. */
  #last = { start: 1, end: 1 };

  constructor(index: KeyIndex, entries: CountedEntries, store: IndexedStore) {
    this.#index = index;
    this.#entries = entries;
    this.#store = store;
  }

  /** The store's revision in the saved index; null if there is none. */
  get revision(): number | null {
    return this.#head?.revision ?? null;
  }

  restore(name: string, part: Uint8Array): void {
    if (name === HEAD) {
      this.#head = decodeHead(part);
      this.#index.log.restore(this.#head);
    } else if (this.#head?.parts.has(name)) {
      restorePart(this.#index, part);
      this.#restoredParts += 1;
    } else this.#unused.add(name);
  }

  restored(instance: number): { readonly from: string; readonly to: string } {
    const head = this.#head;
    if (!head || head.parts.size !== this.#restoredParts || head.instance > instance)
      throw new Malformed("STORED_INDEX");
    this.#index.size = head.size;
    this.#index.baseBytes = head.baseBytes;
    this.#index.currentBytes = head.currentBytes;
    this.#entries.versions.count = head.entries;
    this.#entries.versions.sum = head.nameSum;
    this.#index.countRestored();
    this.#store.restore(head);
    this.#last = head;
    return { from: KEY_SPACE, to: changeName(head.revision + 1, 0) };
  }

  discard(names: readonly string[]): void {
    for (const name of names) this.#unused.add(name);
  }

  update({ instance, mayGrow, changesMin = CHANGES_MIN }: Parameters<ServiceIndex["update"]>[0]): IndexUpdate | null {
    const { keys, log, size } = this.#index;
    const changes = Math.max(changesMin, keys.size * CHANGES_PER_KEY);
    const oldVersions = this.#entries.versions.count - size;
    const head = this.#head;
    if (head && (oldVersions < changes / 2 || this.#store.revisions().removed > head.revision)) {
      this.discard([HEAD, ...head.parts.keys()]);
      this.#head = null;
    }
    if (this.#unused.size > 0) return { parts: [], commit: () => this.#deletions() };
    const moved = Math.max(log.start - this.#last.start, log.end - this.#last.end);
    return mayGrow && oldVersions >= changes && moved >= changes ? this.#saving(instance) : null;
  }

  #saving(instance: number): IndexUpdate {
    const { log, size, baseBytes, currentBytes } = this.#index;
    const { start, end, bytes } = log;
    const { count: entries, sum: nameSum } = this.#entries.versions;
    const sizes = { size, baseBytes, currentBytes, entries, nameSum };
    const numbers: HeadNumbers = { instance, ...this.#store.revisions(), ...sizes, start, end, bytes };
    const before = [...(this.#head?.parts ?? [])];
    const parts = new Map(before.filter(([, partEnd]) => partEnd > start));
    const made = partsOf(this.#index, Math.max(start, this.#head?.end ?? 0));
    const unused = this.#unused;
    this.#last = { start, end };
    function* named(): Generator<IndexChange> {
      for (const part of made) {
        const name = numberName(instance) + numberName(parts.size);
        parts.set(name, part.end);
        unused.add(name);
        yield [name, part.bytes];
      }
    }
    const commit = (): IndexChange[] => {
      for (const [name] of before) unused.add(name);
      for (const name of parts.keys()) unused.delete(name);
      this.#head = { ...numbers, parts };
      return [[HEAD, encodeHead(this.#head)], ...this.#deletions()];
    };
    return { parts: named(), commit };
  }

  #deletions(): IndexChange[] {
    const names = [...this.#unused];
    this.#unused.clear();
    return names.map((name) => [name, null]);
  }
}
