/** The public types of `Kv.cache`. */
import type { Bounds, CallOptions, Entry, InvalidOptions, StampOptions } from "../base/kv-types.ts";

/** Options of `Kv.cache`. `signal` and `timeoutMs` apply to the requests of the first load. */
export interface CacheOptions extends Bounds, CallOptions, StampOptions {
  /**
   * What happens to a key that is not UTF-8, or whose value the codec rejects. The cache treats it as absent until it
   * gets a valid value, and by default emits a warning for each of the first 100 such keys. A function is called
   * instead, "skip" reports nothing, and "throw" ends the cache.
   */
  readonly onInvalid?: InvalidOptions["onInvalid"];
  /**
   * Add `owner`, `writer` and `timeMs` to each entry. A change of rules, names or parties reaches `owner` at the
   * cache's next check, about every 10 seconds. Each check and each new writer costs an ordered request. False by
   * default.
   */
  readonly owner?: boolean | undefined;
  /**
   * The size limit: the bytes of all stored values, three times those of the keys, and 500 for each key. 1 GiB by
   * default.
   */
  readonly maxBytes?: number | undefined;
}

/** A change of one key in a cache. */
export interface CacheChange<T> {
  readonly key: string;
  /** Null if the key was deleted, or its new value is invalid. */
  readonly entry: Entry<T> | null;
  /** Null if the cache did not have the key. */
  readonly previous: Entry<T> | null;
}

/**
 * Called with all changes of one revision, after the cache has applied them. After a reload, they are the differences
 * from before. Entries whose `owner` has changed without a write are reported too, so a revision may repeat.
 */
export type CacheListener<T> = (changes: readonly CacheChange<T>[], revision: bigint) => void;

/** Called with true and the reason when a cache may be out of date, and with false when it is current again. */
export type StaleListener = (stale: boolean, why: string) => void;
