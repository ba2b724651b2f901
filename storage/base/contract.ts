/**
 * Durable storage (protocol section 6). The journal syncs every write, and contains the log. The state follows later,
 * in *groups*: atomic synced writes of whole instances. A damaged store is *set aside*, into `aside/` in the data
 * directory. Every implementation must pass `test/unit/storage/contract.ts`.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import type { HistoryPoint, Position } from "../../protocol/base/position.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import type { DiskObserver } from "./byte-store.ts";
import type { KeptHistory } from "./kept-history.ts";
import type { WrittenRanges } from "./written-ranges.ts";

/**
 * The journal's first record: the cluster, the replica and the genesis digest h(0) that the directory was created for.
 * Without it the journal counts as lost.
 */
export interface Founding {
  readonly cluster: Digest;
  readonly replica: number;
  readonly genesis: Digest;
}

/**
 * With a valid certificate, this is an *accept record*, and proves that the replica accepted the batch. Without one,
 * the batch was already decided when it arrived.
 */
export interface InstanceRecord {
  readonly view: number;
  readonly instance: number;
  /** The regency of the certificate's WRITEs, or else the one in which the decision was learned. */
  readonly regency: number;
  readonly digest: Digest;
  /** SHA-256 of `batch`. */
  readonly batchDigest: Digest;
  readonly batch: Uint8Array;
  readonly certificate: Certificate | null;
}

/** An instance record must be for the next instance, or replace an earlier record: there are no gaps. */
export type JournalRecord =
  | ({ readonly type: "instance" } & InstanceRecord)
  /**
   * The journal was lost, and with it the replica's own votes (protocol section 4, "Lost journal"). They reach at most
   * up to instance `until` (null while unknown) and to `regency`.
   */
  | { readonly type: "forgotten"; readonly until: number | null; readonly regency: number }
  /** Ends `forgotten`: the forgotten votes can no longer influence a decision. */
  | { readonly type: "remembered" }
  | { readonly type: "regency"; readonly view: number; readonly regency: number }
  /** The regency that the replica requests. Synced before its STOP is sent. */
  | { readonly type: "wanted"; readonly view: number; readonly regency: number }
  /**
   * Written at a clean stop: the replica's still-valid PROPOSE and WRITE messages, to be resent unchanged after a
   * restart. Valid only as the newest record.
   */
  | { readonly type: "cleanStop"; readonly messages: readonly Uint8Array[] }
  /** Invalidates the clean-stop record. Synced before any new vote is sent. */
  | { readonly type: "started" };

/** The journal's contents, as far as the restart rules need them. Batches are not included. */
export interface JournalSummary {
  readonly founding: Founding;
  /** The instance before the first record. In a new journal, this is instance 0 with the genesis digest. */
  readonly base: HistoryPoint;
  /** The first and last instance with a record; there are no gaps. Both are 0 if there are none. */
  readonly first: number;
  readonly last: number;
  /** The accept record with the highest instance. */
  readonly newestAccepted: InstanceRecord | null;
  /** The newest certificate whose record was deleted. A STOPDATA needs it if there is no newer one. */
  readonly keptCertificate: Certificate | null;
  /** See the record type `forgotten`. */
  readonly forgotten: { readonly until: number | null; readonly regency: number } | null;
  /** The newest view, its newest regency, and the highest regency requested in it. All are 0 in a new journal. */
  readonly regency: JournaledRegency;
  /** The messages saved at a clean stop, possibly none. Null without a valid record, as after a crash. */
  readonly cleanStop: readonly Uint8Array[] | null;
}

export interface JournaledRegency {
  readonly view: number;
  readonly regency: number;
  readonly wanted: number;
}

export interface Journal {
  /** Does not follow later writes. */
  readonly atOpen: JournalSummary;
  /** Waits for earlier appends, and must not overlap with later ones. @throws like `append` and `read` */
  summarize(): Promise<JournalSummary>;
  /** The instance before the first record that is on disk. */
  readonly base: HistoryPoint;
  /** The newest instance with a record on disk, or `base.instance`. */
  readonly last: number;
  /** The approximate size of all instance records. */
  readonly logBytes: number;
  /** The first instance of the longest tail of records that fits in `bytesMax`, but at most `last`. */
  tailFrom(bytesMax: number): number;
  /**
   * Appends the records atomically and syncs them, in call order; queued calls share a write. The records must not
   * change until the promise settles. After a failure all calls are refused, because an fsync must not be retried.
   * @throws QuorateError STORAGE_FAILED, STORAGE_FULL (rejections); InvariantViolation synchronously for a gap between
   *   instances
   */
  append(records: readonly JournalRecord[]): Promise<void>;
  /** @throws QuorateError STORAGE_DAMAGED */
  read(instance: number): Promise<InstanceRecord | null>;
  /**
   * The records from `from` to `to`, inclusive; empty if `from` has no record. Only the first record may exceed
   * `maxBytes`.
   * @throws QuorateError STORAGE_DAMAGED
   */
  range(options: { from: number; to: number; maxRecords: number; maxBytes: number }): Promise<InstanceRecord[]>;
  /**
   * The history digest after `instance`, from its record or from `base`; null if neither has it.
   * @throws QuorateError STORAGE_DAMAGED
   */
  digestAt(instance: number): Promise<Digest | null>;
  /**
   * Deletes the records below `instance`, whose own record must exist, in one synced write and in order with the
   * appends. Their newest certificate is kept for a STOPDATA.
   * @throws like `append`
   */
  truncate(instance: number): Promise<void>;
  /** Waits for earlier appends, and refuses later ones. */
  close(): Promise<void>;
}

export interface StateStore {
  /** The last instance that the stored state includes. In a new store, this is instance 0 and the genesis digest. */
  readonly applied: Position;
  /** The value after the last completed write. Keys are latin1 strings. @throws QuorateError STORAGE_DAMAGED */
  get(key: string): Uint8Array | undefined;
  /** The entries with from <= key < to in byte order, in bounded chunks. @throws QuorateError STORAGE_DAMAGED */
  chunks(options: { from: string; to: string }): AsyncIterable<readonly (readonly [key: string, value: Uint8Array])[]>;
  /**
   * Writes one group (null deletes a key), in a write of its own and in the order of the calls. The journal records of
   * its instances must be on disk already. Failures are treated as in `Journal.append`.
   * @throws QuorateError STORAGE_FAILED, STORAGE_FULL (rejections); InvariantViolation synchronously if instances do
   *   not increase
   */
  write(group: { changes: ReadonlyMap<string, Uint8Array | null>; applied: Position }): Promise<void>;
  /**
   * Deletes entries that do not belong to the state at `applied`. Synced and ordered like `write`, with the same
   * errors.
   */
  remove(keys: readonly string[]): Promise<void>;
  /** The entries at `applied`. No group may be in flight; later ones wait until the snapshot exists. */
  snapshot(): Promise<StateSnapshot>;
  /** A *note* is a local record: it is neither replicated nor covered by the state root. */
  note(name: string): Uint8Array | null;
  /** Null deletes the note. Synced and ordered like `write`. */
  writeNote(name: string, value: Uint8Array | null): Promise<void>;
  /** The parts of the saved index in name order. They are local, like notes. A damaged one is null. */
  indexParts(): AsyncIterable<readonly [name: string, part: Uint8Array | null]>;
  /** Null deletes a part. Atomic, synced and ordered like `write`. */
  writeIndex(changes: readonly (readonly [name: string, part: Uint8Array | null])[]): Promise<void>;
  close(): Promise<void>;
}

/** The entries exactly as they were after one instance. It is closed with its store. */
export interface StateSnapshot {
  readonly applied: Position;
  /** The writes to its store, and its place among them. */
  readonly writes?: { readonly ranges: WrittenRanges; readonly epoch: number } | undefined;
  chunks(options: { from: string; to: string }): AsyncIterable<readonly (readonly [key: string, value: Uint8Array])[]>;
  close(): Promise<void>;
}

/**
 * A new state that is built from the chunks of an image (protocol/ordering/image.ts) while the current one stays in
 * use. Its chunks survive a restart.
 */
export interface StagedState {
  /** The sizes of the chunks on disk, by digest. */
  readonly held: ReadonlyMap<Digest, number>;
  /** Deletes all chunks except these. @throws like `StateStore.write` */
  retain(digests: ReadonlySet<Digest>): Promise<void>;
  /**
   * Adds verified chunks in one synced write. If key ranges overlap, it adds nothing and returns false: no image has
   * such chunks, and deleting one would delete entries of the other.
   * @throws like `StateStore.write`
   */
  add(chunks: readonly StagedChunk[]): Promise<boolean>;
  /**
   * Turns the chunks, which must all be present, into a state store. Closing it without `Storage.install` discards it.
   * @throws like `StateStore.write`
   */
  complete(applied: Position): Promise<StateStore>;
  close(): Promise<void>;
}

export interface StagedChunk {
  readonly digest: Digest;
  readonly bytes: number;
  readonly entries: readonly (readonly [key: string, value: Uint8Array])[];
}

export interface DiskUse {
  readonly journalBytes: number;
  readonly stateBytes: number;
  readonly stagingBytes: number;
  readonly asideBytes: number;
}

/** A store that was damaged or missing at the open, and was replaced by a new one. */
export interface Repair {
  readonly store: "journal" | "state";
  readonly reason: string;
  /** Its new path, relative to the data directory. Null if it was missing. */
  readonly setAside: string | null;
}

/** An open, locked and checked data directory. `close` closes all its stores. */
export interface Storage {
  readonly journal: Journal;
  /** If `state.applied.instance < journal.base.instance`, there is a gap, and the state must be transferred. */
  readonly state: StateStore;
  readonly repairs: readonly Repair[];
  /** Opens or creates the staged state. Only one can be open at a time. */
  stage(): Promise<StagedState>;
  unstage(): Promise<void>;
  /**
   * Closes everything, and atomically replaces the state with the staged one. If the journal ends before the new state,
   * the next open empties it and restarts it there. `certificate` becomes `JournalSummary.keptCertificate`, unless
   * the journal has a newer one.
   */
  install(certificate: Certificate | null): Promise<void>;
  /**
   * Handles damage found at run time: closes everything and sets the store aside, so the next open creates a new
   * one. Returns the path, as in `Repair.setAside`.
   */
  condemn(store: "journal" | "state"): Promise<string | null>;
  /**
   * Handles a history that diverged from the other replicas': closes everything, sets both stores aside, and
   * writes a note that stays until an operator deletes it.
   */
  setHistoryAside(found: Pick<KeptHistory, "detail" | "sinceMs">): Promise<KeptHistory>;
  /** The journal's copy of the chain of views, unverified; null without one. It is set aside with the journal. */
  readViews(): Promise<Uint8Array | null>;
  /** Replaces that copy atomically, and syncs it. */
  writeViews(chain: Uint8Array): Promise<void>;
  /** Reads the note of `setHistoryAside` from disk. */
  keptHistory(): Promise<KeptHistory | null>;
  diskUse(): Promise<DiskUse>;
  /**
   * Frees the space of deleted data that no snapshot pins. Reads and writes continue. `thorough` allows more rewriting.
   * False if parts were skipped for lack of free space.
   */
  shrink(thorough: boolean): Promise<boolean>;
  /** The store whose files were deleted or moved (the journal, if both), or null. Never rejects. */
  lost(): Promise<"journal" | "state" | null>;
  /** Flushes the stores that have lost their log file (`ByteStore.rescueWrites`), and returns them. Never rejects. */
  rescueWrites(): Promise<readonly ("journal" | "state")[]>;
  /** Moves all writes from the log files into tables, as far as the disk allows. Never rejects. */
  flush(): Promise<void>;
  close(): Promise<void>;
}

/**
 * Opens a data directory, and refuses one that was created for another `founding`. A damaged store is set aside and
 * replaced: a new state begins at instance 0; a new journal begins after the state, and is *forgotten*, unless the
 * marker file of `kv init` shows that the replica has never voted.
 * @throws QuorateError STORAGE_LOCKED (another server), CLUSTER_MISMATCH, STORAGE_FORMAT (another version),
 * STORAGE_FULL, STORAGE_FAILED; `detail.repairs` lists the stores that were already set aside, if there are any
 */
export type OpenStorage = (options: {
  directory: string;
  founding: Founding;
  observer?: DiskObserver;
  /** The `diskReserveBytes` setting, which bounds the space that compactions use. */
  reserveBytes?: number;
}) => Promise<Storage>;
