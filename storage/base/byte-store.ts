/**
 * The small interface of a key-value store, on which the journal and the state store are built. Keys and values are bytes, keys are sorted,
 * and all changes of one write are written atomically and synced. In production, LevelDB implements this interface. In the simulator, a
 * store in memory implements it. So the simulator runs the same `StoredJournal` and `StoredState` as production.
 */
import { systemCause } from "../../files/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { Reader } from "../../protocol/base/layout.ts";

/** `staging` is the staged state, which a transfer builds. */
export type StoreName = "journal" | "state" | "staging";

/**
 * A value that the store keeps in a plain file, outside of LevelDB (split-store.ts). The value is `head` followed by `body`. The store does
 * not copy these bytes, so they must not change until the write has ended. Only the newest formats of the stores may have such values.
 */
export interface FileValue {
  readonly head: Uint8Array;
  readonly body: Uint8Array;
}

/** A change of one key: its new value, which is never empty, or `null` to delete the key. */
export type Change = readonly [key: Uint8Array, value: Uint8Array | FileValue | null];
export type PlainChange = readonly [key: Uint8Array, value: Uint8Array | null];
export type Entry = readonly [key: Uint8Array, value: Uint8Array];

export function isFileValue(value: Change[1]): value is FileValue {
  return value !== null && !ArrayBuffer.isView(value);
}

export interface KeyRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

/**
 * A snapshot of a store. It has the entries as they were when the snapshot was taken, and later writes do not change them. The snapshot
 * cannot be used after its store is closed.
 */
export interface ByteSnapshot {
  /** Returns the entries with from <= key < to in key order, in chunks of at most 512 entries and about 256 KiB. @throws QuorateError */
  chunks(range: KeyRange): AsyncIterable<readonly Entry[]>;
  close(): Promise<void>;
}

export interface ByteStore {
  /**
   * Returns the value of this key after the last completed write. It reads synchronously, so the event loop waits.
   * @throws QuorateError
   */
  get(key: Uint8Array): Uint8Array | undefined;
  /**
   * Returns the entries with from <= key < to in key order, at most `entriesMax` together. They come in chunks of limited size, and no
   * chunk is empty. A chunk contains all changes that were written before it was read.
   * @throws QuorateError
   */
  chunks(range: KeyRange & { entriesMax: number }): AsyncIterable<readonly Entry[]>;
  /** Takes a snapshot. It contains all writes that were requested before this call. */
  snapshot(): Promise<ByteSnapshot>;
  /**
   * Writes all changes atomically. They are on disk when the promise resolves. The store copies each change before it takes the next one
   * from `changes`. The caller must not alter the bytes of a change before the store has copied them. The store takes the changes of a long
   * write in several parts, so that the event loop can run between them. Only one write may run at a time. A `FileValue` is not copied.
   * @throws QuorateError STORAGE_FULL, STORAGE_FAILED
   */
  write(changes: Iterable<Change>): Promise<void>;
  /**
   * Moves all data from LevelDB's own log, the file to which LevelDB writes new data first, into tables. After that, damage to that file
   * cannot destroy the data. Also frees the disk space of deleted entries in the range. Reads and writes can continue at the same time.
   */
  compact(range: KeyRange): Promise<void>;
  /** Frees the disk space of everything that was deleted or replaced, except what a snapshot holds. It ends early if the store is closed. */
  shrink(): Promise<void>;
  /** Returns the size of the store on disk. */
  sizeBytes(): Promise<number>;
  /**
   * Returns true if the files of the store are still in their place. If they were deleted or replaced, writes go to the old files and are
   * lost.
   */
  present(): Promise<boolean>;
  close(): Promise<void>;
}

/** The largest number of entries and bytes that one read returns. */
export interface ReadLimits {
  readonly entries: number;
  readonly bytes: number;
}

/**
 * A store in which no read of several entries may run at the same time as a write. `QuietStore` ensures this. If a LevelDB iterator is open
 * during a write, LevelDB keeps older versions of keys for this iterator. A later read may then find such an older version before the
 * newest one (decision 050).
 */
export interface BareStore extends Omit<ByteStore, "chunks" | "shrink"> {
  /** Rewrites one value file with much unused space. Returns false if there is none, or no room. It counts as a write. */
  rewriteSparse(): Promise<boolean>;
  /** Returns the first entries of a range. The result is empty only if the range has no entries. @throws QuorateError */
  read(range: KeyRange, limits: ReadLimits): Promise<readonly Entry[]>;
}

/** The range of all keys in a store. It ends at 0xff, because no key begins with this byte. */
export const WHOLE_STORE: KeyRange = { from: Buffer.from([0]), to: Buffer.from([0xff]) };

const NUMBERED_KEY_BYTES = 9;

/**
 * Returns a key with one byte for the kind, and then the number in eight bytes, big-endian. So keys of the same kind are sorted by number.
 */
export function numberedKey(kind: number, number: number): Uint8Array {
  const key = Buffer.allocUnsafe(NUMBERED_KEY_BYTES);
  key[0] = kind;
  key.writeUInt32BE(Math.floor(number / 0x1_0000_0000), 1);
  key.writeUInt32BE(number >>> 0, 5);
  return key;
}

/** Returns the number in a key that `numberedKey` made. @throws Malformed */
export function numberOf(key: Uint8Array): number {
  const reader = new Reader(key);
  reader.u8();
  const number = reader.u53();
  reader.end();
  return number;
}

/** For error messages: how the replica repairs a damaged store. Operators need not do anything. */
const REMEDY: Readonly<Record<StoreName, string>> = {
  journal: "it is set aside, and this replica does not vote until the others have shown what it may have forgotten",
  state: "it is set aside and rebuilt from the journal or from the other replicas",
  staging: "it is thrown away, and the transfer begins again",
};

export function damaged(
  store: StoreName,
  what: string,
  detail: Readonly<Record<string, unknown>> = {},
  cause?: unknown,
): QuorateError {
  return new QuorateError(
    "STORAGE_DAMAGED",
    `the ${store} store is damaged: ${what}; ${REMEDY[store]}`,
    { store, ...detail },
    cause,
  );
}

export function failed(store: StoreName, what: string, cause?: unknown): QuorateError {
  const isUnnamed = cause instanceof Error && "syscall" in cause && !what.includes("(");
  const why = isUnnamed ? `${what} ${systemCause(cause)}` : what;
  return new QuorateError("STORAGE_FAILED", `the ${store} store ${why}; the replica has to stop`, { store }, cause);
}
