/** The public types for watches and for the history of a key. */
import type { Bounds, Entry, InvalidOptions, Key, KeyEntry, Stamped, StampOptions } from "../base/kv-types.ts";
import type { LeaseId } from "../base/lease.ts";
import type { QuorumListener } from "../base/quorum-news.ts";

/** Options of `Kv.watch`. Without `key`, `prefix`, `from` and `to` all keys are watched. */
export interface WatchOptions extends Bounds, StampOptions, InvalidOptions {
  /** Watch only this key. Not together with `prefix`, `from` or `to`. */
  readonly key?: Key;
  /**
   * Begin with a put for each existing key, in key order and all read at one revision, and then return every later
   * change. With `progress`, the first `Progress` marks the end of the existing keys, and has that revision. Each of
   * these puts has the `revision` of the key's last write, so do not resume from it; its `previous` is null. After
   * COMPACTED, discard the keys and start again. It cannot be used with `fromRevision`, `puts: false` or
   * `Kv.watchRevisions`. False by default.
   */
  readonly initial?: boolean | undefined;
  /**
   * The first revision whose changes are delivered, for resuming an earlier watch. By default the watch starts at
   * its call.
   */
  readonly fromRevision?: bigint | undefined;
  /** Return writes of keys. True by default. */
  readonly puts?: boolean | undefined;
  /** Return deletions of keys. True by default. */
  readonly deletes?: boolean | undefined;
  /** Omit the values. False by default. */
  readonly keysOnly?: boolean | undefined;
  /**
   * Include the key's previous entry with each change, at the cost of one extra request per 64 changes. If a
   * transaction creates a key and deletes it again, a watch without puts omits this deletion. False by default.
   */
  readonly previous?: boolean | undefined;
  /**
   * Also return `Progress` objects: at the beginning (with `initial`, after the existing keys), about every 10 seconds,
   * and after changes if the watch is already past their revision. False by default.
   */
  readonly progress?: boolean | undefined;
  /**
   * Called when no quorum has served the watch for 2 seconds, and when it resumes. If this function throws, the loop
   * throws the error.
   */
  readonly onQuorum?: QuorumListener | undefined;
  /**
   * Called about every second once the watch is 5 seconds behind the replicas, and with 0 when it has caught up.
   * `lagMs` is how long the client has waited for a change that it knows of; the time that your loop takes is not
   * included. If this function throws, the loop throws the error.
   */
  readonly onLag?: ((lagMs: number) => void) | undefined;
  /** Ends the watch. The loop then throws ABORTED. */
  readonly signal?: AbortSignal | undefined;
}

/** A key was written. */
export interface KeyPut extends KeyEntry {
  readonly type: "put";
  /** The store revision of the change. All changes of one transaction have the same revision. */
  readonly revision: bigint;
  /** The lease that this write attached the key to, or null. */
  readonly lease: LeaseId | null;
}

/** A key was written with this value. */
export interface Put<T> extends KeyPut {
  readonly value: T;
}

/** A key was deleted. */
export interface Deletion extends Stamped {
  readonly type: "delete";
  /** The key as text. Bytes that are not UTF-8 are shown as U+FFFD; `keyBytes` is exact. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** The store revision of the change. */
  readonly revision: bigint;
}

/** Indicates that the watch has delivered all changes up to this revision. */
export interface Progress {
  readonly type: "progress";
  readonly revision: bigint;
}

type Given<O, K extends PropertyKey> = O extends { readonly [P in K]?: infer V } ? V : undefined;
type If<F, Yes, No> = F extends true ? Yes : No;
/**
 * Options that only inherit `onInvalid` from `WatchOptions` count as not giving it, because programs older than this
 * option have them.
 */
type Skipped<O> = O extends { readonly onInvalid: unknown }
  ? NullIfSkips<O>
  : NonNullable<WatchOptions["onInvalid"]> extends Given<O, "onInvalid">
    ? never
    : NullIfSkips<O>;
type NullIfSkips<O> = Given<O, "onInvalid"> extends "throw" | undefined ? never : null;
type EntryOf<T, O> = If<Given<O, "keysOnly">, KeyEntry, Entry<T>>;

/**
 * What `Kv.watch` returns for the options `O`: a `Put` or a `Deletion`, and with `progress` also a `Progress`. With
 * `keysOnly` a put has no `value`. With `previous` each change has the entry before it, or null if it created the key
 * or `onInvalid` leaves that entry out. For a deletion, the type shows that null only if `O` declares `onInvalid`
 * itself.
 */
export type Change<T, O extends WatchOptions = Record<never, never>> =
  | (Given<O, "puts"> extends false
      ? never
      : If<Given<O, "keysOnly">, KeyPut, Put<T>> &
          If<Given<O, "previous">, { readonly previous: EntryOf<T, O> | null }, unknown>)
  | (Given<O, "deletes"> extends false
      ? never
      : Deletion & If<Given<O, "previous">, { readonly previous: EntryOf<T, O> | Skipped<O> }, unknown>)
  | If<Given<O, "progress">, Progress, never>;

/** The changes of one revision, such as those of one transaction, in their order. */
export interface RevisionChanges<T, O extends WatchOptions = Record<never, never>> {
  readonly revision: bigint;
  /** Empty only with the option `progress`, for a revision up to which nothing has changed. */
  readonly changes: readonly Exclude<Change<T, O>, Progress>[];
}
