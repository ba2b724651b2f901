/**
 * The sorted byte store, with atomic synced writes, under the journal and the state. Production uses LevelDB, and the
 * simulator an in-memory implementation.
 */
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { Reader } from "../../protocol/base/layout.ts";

/** `staging` is the state that a transfer builds. */
export type StoreName = "journal" | "state" | "staging";

/**
 * A value for a value file, outside LevelDB (split-store.ts): `head`, then `body`. The bytes are not copied, so they
 * must not change until the write has ended. Only the newest formats of the stores allow it.
 */
export interface FileValue {
  readonly head: Uint8Array;
  readonly body: Uint8Array;
}

/** A value is never empty. Null deletes the key. */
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

/** A point-in-time view of the entries. It cannot be used after its store is closed. */
export interface ByteSnapshot {
  /** The entries with from <= key < to, in chunks of at most 512 entries and about 256 KiB. @throws QuorateError */
  chunks(range: KeyRange): AsyncIterable<readonly Entry[]>;
  close(): Promise<void>;
}

export interface ByteStore {
  /** The value after the last completed write. It blocks the event loop. @throws QuorateError */
  get(key: Uint8Array): Uint8Array | undefined;
  /**
   * At most `entriesMax` entries with from <= key < to, in bounded chunks that are never empty. Each chunk shows all
   * writes before it was read. @throws QuorateError
   */
  chunks(range: KeyRange & { entriesMax: number }): AsyncIterable<readonly Entry[]>;
  /** The snapshot contains all previously requested writes. */
  snapshot(): Promise<ByteSnapshot>;
  /**
   * One atomic, synced write; only one may run at a time. Each change except a `FileValue` is copied before the next is
   * taken, and must not be altered until then. A long write yields to the event loop between changes.
   * @throws QuorateError STORAGE_FULL, STORAGE_FAILED
   */
  write(changes: Iterable<Change>): Promise<void>;
  /**
   * Flushes LevelDB's write-ahead log into tables, and frees the space of deleted entries in the range. Reads and
   * writes continue. False if parts were skipped for lack of free space. `liveBytes`, an upper bound on the store's
   * live data, lowers the estimate of the space needed.
   */
  compact(range: KeyRange, liveBytes?: number): Promise<boolean>;
  /**
   * Frees the space of deleted and replaced entries, except those that a snapshot holds. Ends early if the store is
   * closed. Otherwise like `compact`.
   */
  shrink(options?: { readonly thorough?: boolean; readonly liveBytes?: number }): Promise<boolean>;
  sizeBytes(): Promise<number>;
  /** False if the files were deleted or replaced. Writes would then go to the old files and be lost. */
  present(): Promise<boolean>;
  /**
   * Returns whether LevelDB's log file was deleted or emptied since the last call. If so, it flushes that file's writes
   * from memory into a table; on a full disk, a later call does. Never rejects.
   */
  rescueWrites(): Promise<boolean>;
  close(): Promise<void>;
}

export interface ReadLimits {
  readonly entries: number;
  readonly bytes: number;
}

/**
 * A store whose range reads must not overlap a write; `QuietStore` ensures this. An iterator open during a write makes
 * LevelDB keep old versions, which later reads may return instead of the newest (decision 050).
 */
export interface BareStore extends Omit<ByteStore, "chunks" | "shrink"> {
  /** Rewrites one sparse value file, which counts as a write. `thorough` lowers the threshold for sparse. */
  rewriteSparse(thorough: boolean): Promise<"rewritten" | "none" | "noSpace">;
  /** The first entries of a range; empty only if the range is. @throws QuorateError */
  read(range: KeyRange, limits: ReadLimits): Promise<readonly Entry[]>;
}

export type DiskOperation = "write" | "read" | "checkpoint" | "compaction" | "stat" | "sync";

/** Learns of running store operations, so that hangs are detected (server/health/disk-latency.ts). */
export interface DiskObserver {
  /** Settles like `running`. */
  during<T>(operation: DiskOperation, store: StoreName | null, running: Promise<T>): Promise<T>;
  /** Observes a read that blocks the event loop. */
  blocking<T>(store: StoreName, read: () => T): T;
}

/** A range that covers all keys, because no key begins with 0xff. */
export const WHOLE_STORE: KeyRange = { from: Buffer.from([0]), to: Buffer.from([0xff]) };

/** Compacting this range only flushes the memtable. */
export const NO_KEYS: KeyRange = { from: Buffer.from([0xff, 0xff]), to: Buffer.from([0xff, 0xff]) };

const NUMBERED_KEY_BYTES = 9;

/** The kind, then the number in eight bytes, big-endian. So keys of one kind sort by number. */
export function numberedKey(kind: number, number: number): Uint8Array {
  const key = Buffer.allocUnsafe(NUMBERED_KEY_BYTES);
  key[0] = kind;
  key.writeUInt32BE(Math.floor(number / 0x1_0000_0000), 1);
  key.writeUInt32BE(number >>> 0, 5);
  return key;
}

/** @throws Malformed */
export function numberOf(key: Uint8Array): number {
  const reader = new Reader(key);
  reader.u8();
  const number = reader.u53();
  reader.end();
  return number;
}

/** How the replica repairs a damaged store by itself. */
const REMEDY: Readonly<Record<StoreName, string>> = {
  journal: "it is set aside, and this replica does not vote until the other replicas confirm how far it may have voted",
  state: "it is set aside and rebuilt from the journal or from the other replicas",
  staging: "it is discarded, and the transfer restarts",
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
  return new QuorateError("STORAGE_FAILED", `the ${store} store ${why}; the replica must stop`, { store }, cause);
}
