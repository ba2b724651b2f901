/**
 * The one mechanism for caches that execution consults (docs/internals/store.md, "Memory beyond the state"). Reads and
 * restarts change what a cache holds, and differ between replicas.
 *
 * Invariant: a hit equals what `compute` would return now. A table's owner deletes entries when that stops being true.
 */

/** A `Map` or `WeakMap`, or a bounded table, which may drop any entry. */
export interface MemoTable<K, V> {
  get(key: K): V | undefined;
  set(key: K, value: V): unknown;
}

type HitCheck = (kept: unknown, computed: unknown) => void;

let checkHit: HitCheck | null = null;

/** For tests: computes the value of every hit again, and passes both to `check`. Null ends this. */
export function verifyMemos(check: HitCheck | null): void {
  checkHit = check;
}

function verified<K, V>(kept: V, key: K, compute: (key: K) => V): V {
  if (checkHit !== null) checkHit(kept, compute(key));
  return kept;
}

/** `keeps` selects the values that are worth an entry. Undefined is never kept. */
export function recall<K, V>(
  table: MemoTable<K, NoInfer<V>>,
  key: K,
  compute: (key: K) => V,
  keeps?: (value: V) => boolean,
): V {
  const kept = table.get(key);
  if (kept !== undefined) return verified(kept, key, compute);
  const value = compute(key);
  if (value !== undefined && (keeps === undefined || keeps(value))) table.set(key, value);
  return value;
}

/** A memo with one entry. It is empty if it has no value, so no key has a special meaning. */
export class LastEntry<K, V> {
  #key: K | undefined = undefined;
  #value: V | undefined = undefined;

  get isEmpty(): boolean {
    return this.#value === undefined;
  }

  /** Like the function `recall`, whose calls on several kinds of tables cost too much for each key of a batch. */
  recall(key: K, compute: (key: K) => V): V {
    const kept = this.#value;
    if (kept !== undefined && key === this.#key) return verified(kept, key, compute);
    const value = compute(key);
    this.set(key, value);
    return value;
  }

  set(key: K, value: V): void {
    this.#key = key;
    this.#value = value;
  }

  clear(): void {
    this.#key = undefined;
    this.#value = undefined;
  }
}
