/**
 * The interfaces through which transactions, leases and watches use the store (protocol section 10). Keys are latin1 strings.
 *
 * Invariants
 * 1. All changes of one `commit` get the same new revision, which is one higher than the revision before it. A `commit` without changes
 *    makes no new revision.
 * 2. As long as the store keeps revision R, a read at revision R always gives the same result.
 */
import type { Retention } from "../../../protocol/ordering/settings.ts";

/** One version of a key. */
export interface Version {
  readonly createRevision: number;
  readonly modRevision: number;
  /** How often the key was written since it was created. */
  readonly version: number;
  /** The id of the key's lease (eight characters), or "" if it has none. */
  readonly lease: string;
  /**
   * True if this is not the newest version of its key. Only the `modRevision` of an older version is in memory. For every other property,
   * the store must read the whole entry of the version, including the value.
   */
  readonly isOlder?: boolean;
  /** Returns the value. The caller must not change the bytes. */
  value(): Uint8Array;
}

/** The keys with from <= key < to, in order or in reverse order. If `to` is null, the range has no upper end. */
export interface Scan {
  readonly from: string;
  readonly to: string | null;
  readonly reverse: boolean;
}

/**
 * Reads keys as they were at a revision. The parameter `at` names this revision, which must be from `compacted` to `revision`. The default
 * is the newest revision.
 */
export interface StoreReader {
  /** The newest revision, or 0 before the first change. */
  readonly revision: number;
  /** The oldest revision that can be read. */
  readonly compacted: number;
  find(key: string, at?: number): Version | null;
  /** Returns the keys that exist in this range, in the requested order. */
  scan(range: Scan, at?: number): Iterable<readonly [key: string, version: Version]>;
}

/** A change of one key: its new value, or null to delete it. Only a key that exists may be deleted. */
export interface StoreWrite {
  readonly key: string;
  readonly value: Uint8Array | null;
  /** The id of the key's new lease (eight characters), or "" for none. */
  readonly lease: string;
}

export interface Store extends StoreReader {
  /**
   * Makes all these changes at one new revision, and returns this revision. Each key may occur only once, or twice if it is first put and
   * then deleted.
   */
  commit(writes: readonly StoreWrite[]): number;
}

/** One change in the history. If the key was deleted, `version` is null. */
export interface StoredChange {
  readonly key: string;
  readonly revision: number;
  readonly version: Version | null;
}

/** How many old changes (history) the store keeps now, and how many it is allowed to keep. */
export interface KeptHistory {
  /** The number of changes. */
  readonly changes: number;
  /** The size of the entries of all changes. */
  readonly bytes: number;
  /** The limits that the administrators have set. */
  readonly most: Retention;
}

/** The changes of the store that are still kept. */
export interface StoreHistory {
  readonly revision: number;
  readonly compacted: number;
  /** Only for reports to operators. A service may leave it out. */
  readonly kept?: KeptHistory | undefined;
  /** Returns all changes with a revision above `after`, in the order in which they were made. `after` must not be below `compacted`. */
  changes(after: number): Iterable<StoredChange>;
  /**
   * Returns the changes of one key that are still kept and have a revision below `below`, newest first. Of several changes at the same
   * revision, returns only the last one.
   */
  changesOf(key: string, below: number): Iterable<StoredChange>;
  /**
   * Like `scan`, but may also return keys that did not exist at revision `at`, if the store still has them from another revision. For these
   * keys, `version` is null. So the caller can count all keys that the store examines, and stop at a limit. At the newest revision, the
   * store examines only keys that exist.
   */
  scanAll(range: Scan, at?: number): Iterable<readonly [key: string, version: Version | null]>;
}
