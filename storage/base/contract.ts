/**
 * The interface of durable storage (protocol section 6). It has two parts. The journal syncs every write, and also contains the
 * log. The state is written later, in *groups*. A group has all changes of one or more whole instances. It is one atomic synced write,
 * which also stores the number of the group's last instance. If a store is damaged, it is *set aside*: its files are moved to the folder
 * `aside/` of the data directory. Every implementation must pass the tests in `test/unit/storage/contract.ts`.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Certificate } from "../../protocol/ordering/messages.ts";
import type { KeptHistory } from "./kept-history.ts";

/**
 * The founding record, which is the first record of the journal. It names the cluster, the replica and the genesis digest (h(0), the first
 * history digest) for which the data directory was created. If this record is missing, the journal counts as lost.
 */
export interface Founding {
  readonly cluster: Digest;
  readonly replica: number;
  readonly genesis: Digest;
}

/**
 * The record of one instance in the journal. A record with a certificate is an *accept record*: if the certificate is valid, the record
 * proves that this replica accepted the batch. A record without a certificate has a batch that was already decided when this replica
 * received the batch.
 */
export interface InstanceRecord {
  readonly view: number;
  readonly instance: number;
  /**
   * The regency of the WRITEs in the certificate. Without a certificate: the regency in which this replica learned that the batch was
   * decided.
   */
  readonly regency: number;
  readonly digest: Digest;
  /** SHA-256 of `batch`. */
  readonly batchDigest: Digest;
  readonly batch: Uint8Array;
  readonly certificate: Certificate | null;
}

/**
 * The records that `append` writes, in the given order, in one synced write. An instance record replaces an earlier record of the same
 * instance. There are no gaps: a record must be for the next instance, or for one that already has a record.
 */
export type JournalRecord =
  | ({ readonly type: "instance" } & InstanceRecord)
  /**
   * This replica has lost its journal, so it does not know its own votes (protocol section 4, "Lost journal"). It must not vote or
   * propose in instances up to `until`, nor in regencies below `regency`. `until` is null as long as the replica does not know this
   * instance yet.
   */
  | { readonly type: "forgotten"; readonly until: number | null; readonly regency: number }
  /** Ends the restrictions of the `forgotten` record: the votes that this replica has forgotten cannot influence a decision any more. */
  | { readonly type: "remembered" }
  | { readonly type: "regency"; readonly view: number; readonly regency: number }
  /** This replica asks for this regency. The record is synced before the replica sends its STOP. */
  | { readonly type: "wanted"; readonly view: number; readonly regency: number }
  /**
   * Written when the server stops normally. It has the encoded PROPOSE, WRITE and SYNC messages that this replica has sent and that still
   * count. After the next start, the replica resends exactly these messages. The record is valid only while it is the newest record of the
   * journal.
   */
  | { readonly type: "cleanStop"; readonly messages: readonly Uint8Array[] }
  /**
   * Removes the clean-stop record. The removal is synced before the replica sends a new vote, because the record does not contain this
   * vote.
   */
  | { readonly type: "started" };

/**
 * All data from the journal that a replica needs when it starts, without the batches. The summary describes the journal as it was when the
 * journal was opened.
 */
export interface JournalSummary {
  readonly founding: Founding;
  /** The instance before the first record. In a new journal: instance 0 and the genesis digest. */
  readonly base: JournalBase;
  /**
   * The oldest and the newest instance that have a record. No record between them is missing. Both are 0 if there are no instance records.
   */
  readonly first: number;
  readonly last: number;
  /** The newest accept record, which is the one with the highest instance. Null if there is none. */
  readonly newestAccepted: InstanceRecord | null;
  /**
   * The newest certificate whose instance record was deleted, or null if there is none. If the replica has no newer certificate, it needs
   * this one for a STOPDATA.
   */
  readonly keptCertificate: Certificate | null;
  /** The restrictions while this replica does not know its own votes (see the record type `forgotten`). Null if there are none. */
  readonly forgotten: { readonly until: number | null; readonly regency: number } | null;
  /**
   * The newest view in the journal, the newest regency of that view, and the highest regency for which this replica asked in that view. All
   * are 0 in a new journal.
   */
  readonly regency: JournaledRegency;
  /**
   * The messages of the clean-stop record, which may be an empty list. Null if there is no valid clean-stop record, for example after a
   * crash.
   */
  readonly cleanStop: readonly Uint8Array[] | null;
}

export interface JournaledRegency {
  readonly view: number;
  readonly regency: number;
  readonly wanted: number;
}

/** The instance before the first record of the journal, and its history digest. */
export interface JournalBase {
  readonly instance: number;
  readonly digest: Digest;
}

export interface Journal {
  readonly summary: JournalSummary;
  /** The instance before the first record on disk, and its history digest. */
  readonly base: JournalBase;
  /** The newest instance that has a record on disk. If there are no instance records, the instance of `base`. */
  readonly last: number;
  /** The approximate size of all instance records. */
  readonly logBytes: number;
  /** Returns the lowest instance from which on the records have at most this size, but no instance above `last`. */
  tailFrom(bytesMax: number): number;
  /**
   * Writes records. The promise resolves when they are on disk. Records are written in the order of the calls, and several waiting calls
   * share one synced write. After one failure, every later call is refused with STORAGE_FAILED, because an fsync must not be tried again.
   * The caller must not change the records until the promise settles, because they are read after the call returns.
   * @throws QuorateError STORAGE_FAILED, STORAGE_FULL (rejections); InvariantViolation immediately if an instance is missing between the
   * records
   */
  append(records: readonly JournalRecord[]): Promise<void>;
  /** Returns the record of one instance, or null if there is none. @throws QuorateError STORAGE_DAMAGED */
  read(instance: number): Promise<InstanceRecord | null>;
  /**
   * Returns the records of the instances `from` to `to`, both included, in order. The result has at most `maxRecords` records, and at most
   * `maxBytes` bytes of batches unless it has only one record. It is empty if `from` has no record.
   * @throws QuorateError STORAGE_DAMAGED
   */
  range(options: { from: number; to: number; maxRecords: number; maxBytes: number }): Promise<InstanceRecord[]>;
  /**
   * Returns the history digest h(instance) from the record of the instance or from `base`. Returns null if neither of them has this digest.
   * @throws QuorateError STORAGE_DAMAGED
   */
  digestAt(instance: number): Promise<Digest | null>;
  /**
   * Deletes the records of all instances below `instance` in one synced write. The record of `instance` must exist, and is not deleted. The
   * journal keeps the newest certificate of the deleted records, because this replica may need it for a STOPDATA. Appends and truncations
   * are written in the order of the calls.
   * @throws like `append`
   */
  truncate(instance: number): Promise<void>;
  /** Closes the journal. The promise resolves when all earlier appends are on disk. Later appends are refused. */
  close(): Promise<void>;
}

export interface StateStore {
  /** The stored state is exactly the state after this instance. In a new store: instance 0 and the genesis digest. */
  readonly applied: Position;
  /**
   * Returns the value of this key after the last completed write. Keys are latin1 strings with one character per byte, and are sorted by
   * bytes.
   * @throws QuorateError STORAGE_DAMAGED
   */
  get(key: string): Uint8Array | undefined;
  /** Returns the entries with from <= key < to in key order, in chunks of limited size. @throws QuorateError STORAGE_DAMAGED */
  chunks(options: { from: string; to: string }): AsyncIterable<readonly (readonly [key: string, value: Uint8Array])[]>;
  /**
   * Makes one atomic synced write. It contains all changes of one or more whole instances (null deletes a key), and `applied`, the last of
   * these instances. Each call makes a write of its own, in the order of the calls. The caller must write an instance only after its
   * journal record is on disk. Errors are the same as those of `Journal.append`.
   * @throws QuorateError STORAGE_FAILED, STORAGE_FULL (rejections); InvariantViolation immediately if instances do not rise
   */
  write(group: { changes: ReadonlyMap<string, Uint8Array | null>; applied: Position }): Promise<void>;
  /**
   * Deletes entries that do not belong to the state at the instance `applied`. The deletion is synced, and is written in the order of the
   * calls, like groups. Errors are the same as those of `write`.
   */
  remove(keys: readonly string[]): Promise<void>;
  /**
   * Takes a snapshot of the entries at instance `applied`. Call it only while no group is being written. Groups that are written later wait
   * until the snapshot exists.
   */
  snapshot(): Promise<StateSnapshot>;
  /**
   * Returns a note, or null if there is none. A note is a record that only this replica has: it is not part of the replicated state, and
   * the root is computed without it.
   */
  note(name: string): Uint8Array | null;
  /** Writes a note, or deletes it if `value` is null. The change is synced, and is written in the order of the calls, like groups. */
  writeNote(name: string, value: Uint8Array | null): Promise<void>;
  close(): Promise<void>;
}

/**
 * The entries exactly as they were after one instance. Later writes do not change them. When the store is closed, its open snapshots are
 * closed too.
 */
export interface StateSnapshot {
  readonly applied: Position;
  /** Returns the entries with from <= key < to in key order, in chunks of limited size. @throws QuorateError STORAGE_DAMAGED */
  chunks(options: { from: string; to: string }): AsyncIterable<readonly (readonly [key: string, value: Uint8Array])[]>;
  close(): Promise<void>;
}

/**
 * The staged state: a new state that is built from the chunks of an image (protocol/ordering/image.ts), while the current state stays in use. The
 * chunks stay on disk after a restart. Their digests identify them.
 */
export interface StagedState {
  /** The digests of the chunks on disk, with the size of each chunk. */
  readonly held: ReadonlyMap<Digest, number>;
  /** Deletes all chunks except these. @throws like `StateStore.write` */
  retain(digests: ReadonlySet<Digest>): Promise<void>;
  /**
   * Adds verified chunks in one synced write. If the key ranges of two chunks overlap, it adds nothing and returns false. No image has two
   * such chunks, and deleting one of them would delete entries of the other.
   * @throws like `StateStore.write`
   */
  add(chunks: readonly StagedChunk[]): Promise<boolean>;
  /**
   * Makes a state store at instance `applied` from the chunks. All chunks of the image must be present. If that store is closed without
   * `Storage.install`, it cannot be used again, and the next staged state begins empty.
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
  /** The size of the staged state. */
  readonly stagingBytes: number;
  /** The size of all stores that were set aside. */
  readonly asideBytes: number;
}

/** Describes a store that was damaged or missing when the directory was opened, and was replaced by a new one. */
export interface Repair {
  readonly store: "journal" | "state";
  readonly reason: string;
  /** The new path of the damaged store, relative to the data directory. Null if the store was missing. */
  readonly setAside: string | null;
}

/**
 * An open data directory with both stores. It is locked, and the stores were checked. `close` closes both stores, and also the staged state
 * if it is open.
 */
export interface Storage {
  readonly journal: Journal;
  /**
   * If `state.applied.instance < journal.base.instance`, the journal does not have all instances after the state. Then this replica must
   * replace the state by one from another replica.
   */
  readonly state: StateStore;
  /** The stores that were damaged or missing when the directory was opened. Empty if both stores were good. */
  readonly repairs: readonly Repair[];
  /** Opens the staged state. Creates a new one if there is none. Only one can be open at a time. */
  stage(): Promise<StagedState>;
  /** Deletes the staged state. */
  unstage(): Promise<void>;
  /**
   * Closes everything, and replaces the current state by the staged one. If the journal ends before the instance of the new state, the next
   * open deletes its records, and the journal then begins after this instance. `certificate` becomes `JournalSummary.keptCertificate`,
   * unless the journal has a newer one. The change is atomic: after a crash, there is either the old state or the new one.
   */
  install(certificate: Certificate | null): Promise<void>;
  /**
   * Call this if the server finds damage in a store while it runs. This method closes everything and sets the damaged store aside. The next
   * open finds no store and creates a new one. The result is the new path of the damaged store, as in `Repair.setAside`.
   */
  condemn(store: "journal" | "state"): Promise<string | null>;
  /**
   * Call this if this replica has executed other batches than the other replicas. This method closes everything, sets both stores aside,
   * and writes a note that stays until an operator deletes it. The next open creates both stores again.
   */
  setHistoryAside(found: Pick<KeptHistory, "detail" | "sinceMs">): Promise<KeptHistory>;
  /** Reads the note of `setHistoryAside` from disk. Returns null if there is none. */
  keptHistory(): Promise<KeptHistory | null>;
  diskUse(): Promise<DiskUse>;
  /** Frees the disk space of deleted entries and records, except what an open snapshot holds. Reads and writes continue. */
  shrink(): Promise<void>;
  /**
   * Checks whether the files of a store were deleted or moved: first those of the journal, then those of the state. Returns the name of the
   * first store without its files, or null if both stores are in place. The promise never rejects.
   */
  lost(): Promise<"journal" | "state" | null>;
  close(): Promise<void>;
}

/**
 * Opens a data directory. `founding` comes from the configuration of the caller. A directory that was created for another cluster, replica
 * or genesis digest is refused. A damaged store is set aside and replaced by a new one. A new state begins at instance 0. A new journal
 * begins after the instance of the state, and records that this replica is *forgotten*. There is one exception: as long as a new directory
 * has the marker file that `kv init` wrote, the replica has never voted, so it is not forgotten.
 * @throws QuorateError STORAGE_LOCKED (another server), CLUSTER_MISMATCH, STORAGE_FORMAT (another version), STORAGE_FULL, STORAGE_FAILED;
 * `detail.repairs` lists the stores that were already set aside, if there are any
 */
export type OpenStorage = (options: { directory: string; founding: Founding }) => Promise<Storage>;
