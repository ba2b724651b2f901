/**
 * An in-memory store that keeps every version, for tests of code built on `Store & StoreHistory`. It favours simplicity
 * over speed, and asserts that callers follow the contract.
 */
import { countBefore } from "../../../../protocol/base/binary-search.ts";
import { copyOf } from "../../../../protocol/base/bytes.ts";
import { assert } from "../../../../protocol/base/errors.ts";
import type {
  Scan,
  Store,
  StoredChange,
  StoreHistory,
  StoreWrite,
  Version,
} from "../../../../server/service/store/contract.ts";

export class ModelStore implements Store, StoreHistory {
  /** All changes, in the order of their revisions. */
  readonly #changes: StoredChange[] = [];
  /** The changes of each key that was ever written, oldest first. */
  readonly #changesOf = new Map<string, StoredChange[]>();
  /** The keys of `#changesOf` in order. Null after a new key. */
  #keys: string[] | null = [];
  #revision = 0;
  #compacted = 0;

  get revision(): number {
    return this.#revision;
  }

  get compacted(): number {
    return this.#compacted;
  }

  /** Makes this revision the oldest readable one. */
  compact(revision: number): void {
    assert(revision >= this.#compacted && revision <= this.#revision, "this revision can be read");
    this.#compacted = revision;
  }

  find(key: string, at = this.#revision): Version | null {
    assert(at >= this.#compacted && at <= this.#revision, "this revision can be read");
    return this.#changesOf.get(key)?.findLast((change) => change.revision <= at)?.version ?? null;
  }

  *scan(range: Scan, at = this.#revision): Generator<readonly [key: string, version: Version]> {
    for (const [key, version] of this.scanAll(range, at)) if (version) yield [key, version];
  }

  *scanAll(range: Scan, at = this.#revision): Generator<readonly [key: string, version: Version | null]> {
    const { from, to, reverse } = range;
    this.#keys ??= [...this.#changesOf.keys()].sort();
    const keys = this.#keys.filter((key) => key >= from && (to === null || key < to));
    for (const key of reverse ? keys.reverse() : keys) {
      const newest = this.#changesOf.get(key)?.at(-1);
      const isKept = newest && (newest.version !== null || newest.revision > this.#compacted);
      if (isKept) yield [key, this.find(key, at)];
    }
  }

  changeAt(after: number, offset: number): StoredChange {
    assert(after >= this.#compacted, "these changes are kept");
    return this.#changes[countBefore(this.#changes, ({ revision }) => revision <= after) + offset] as StoredChange;
  }

  commit(writes: readonly StoreWrite[]): number {
    const isPut = new Map<string, boolean>();
    for (const { key, value } of writes) {
      const isAllowed = !isPut.has(key) || (isPut.get(key) && value === null);
      assert(isAllowed === true, "a commit changes a key once, or puts and then deletes it");
      isPut.set(key, value !== null);
    }
    if (writes.length === 0) return this.#revision;
    const revision = this.#revision + 1;
    for (const { key, value, lease } of writes) {
      const before = this.#changesOf.get(key)?.at(-1)?.version ?? null;
      assert(key !== "", "a key is not empty");
      assert(lease === "" || (lease.length === 8 && value !== null), "a lease has eight characters and a value");
      assert(value !== null || before !== null, "a deletion names a key that exists");
      const kept = value && copyOf(value);
      const isNewest = (): boolean => this.#changesOf.get(key)?.at(-1)?.revision === revision;
      const version: Version | null = kept && {
        createRevision: before?.createRevision ?? revision,
        modRevision: revision,
        version: (before?.version ?? 0) + 1,
        lease,
        value: () => kept,
        get isOlder() {
          return !isNewest();
        },
      };
      this.#add({ key, revision, version });
    }
    this.#revision = revision;
    return revision;
  }

  *changes(after: number): Generator<StoredChange> {
    assert(after >= this.#compacted, "these changes are kept");
    yield* this.#changes.filter((change) => change.revision > after);
  }

  /** Up to the compacted revision, only the newest change of a key is kept, unless it is a deletion. */
  *changesOf(key: string, below: number): Generator<StoredChange> {
    let newer = 0;
    for (const change of (this.#changesOf.get(key) ?? []).toReversed()) {
      if (change.revision === newer) continue;
      newer = change.revision;
      const isOld = change.revision <= this.#compacted;
      if (isOld && change.version === null) return;
      if (change.revision < below) yield change;
      if (isOld) return;
    }
  }

  #add(change: StoredChange): void {
    this.#changes.push(change);
    const changes = this.#changesOf.get(change.key);
    if (changes) changes.push(change);
    else {
      this.#changesOf.set(change.key, [change]);
      this.#keys = null;
    }
  }
}
