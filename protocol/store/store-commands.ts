/**
 * The commands and results that `STORE_LEVEL` adds to those in commands.ts: reads of old revisions (the history), transactions, leases and
 * watches (protocol section 10). Below that level, replicas answer these commands like bytes that are not a command.
 *
 * Revisions are integers from 1. A read at revision 0 reads the newest revision. A range has the keys with from <= key < to. If `to` is
 * null, the range has no end. For a single key, `to` is the key followed by a zero byte. Reads return pages, and one read looks at a
 * limited number of keys. So a page can be empty although more pages follow: `next` is then not null.
 */
import { bool, bytes, decode, encode, type Infer, list, nullable, record, u32, u53, union } from "../base/codec.ts";
import { FOUNDING_LEVEL, HARDENING_LEVEL, REPAIRS_LEVEL, STORE_LEVEL } from "../base/levels.ts";
import {
  FRAME_BYTES_MAX,
  LEASES_PER_COMMAND_MAX,
  RANGE_ENTRIES_MAX,
  REQUEST_BYTES_MAX,
  REVISION_CHANGES_MAX,
  TXN_LIST_MAX,
  WATCH_RANGES_MAX,
} from "../base/limits.ts";
import { COMMANDS, condition, key, RESULTS, value } from "./commands.ts";
import { carriesLargeValue } from "./large-values.ts";

/** The id of a lease: eight bytes that are not all zero. A client may choose it. */
const leaseId = bytes({ min: 8, max: 8 });
/** The id of the lease of an entry: eight bytes, or no bytes if the entry has no lease. */
const leaseOf = bytes({ max: 8 });
const range = record({ from: key, to: nullable(key) });

/** The fields of an entry that a comparison can test. `target` is an index into this list. */
export const TARGETS = ["value", "createRevision", "modRevision", "version", "lease"] as const;
/** The operators of comparisons. `relation` is an index into this list. */
export const RELATIONS = ["=", "!=", "<", ">"] as const;

/**
 * A condition of a transaction. It must be true for the key `from`, or for every key of the range. `bytes` is compared with a value or a
 * lease, and `number` with any other field. Byte strings are compared byte by byte.
 */
const comparison = record({ from: key, to: nullable(key), target: u32, relation: u32, number: u53, bytes: value });
export type Comparison = Infer<typeof comparison>;

/** Encoded commands of a transaction. Only commands for which `isOperation` returns true are allowed. */
const operations = list(bytes({ max: REQUEST_BYTES_MAX }), { max: TXN_LIST_MAX });

export const storeCommandSchema = union({
  ...COMMANDS,
  getAt: [8, { key, revision: u53 }],
  rangeAt: [9, { from: key, to: nullable(key), revision: u53, limit: u32, reverse: bool, keysOnly: bool }],
  count: [10, { from: key, to: nullable(key), revision: u53 }],
  /**
   * Reads the versions of a key that are older than revision `below`, newest first. If `below` is 0, the answer begins with the newest
   * version.
   */
  versions: [11, { key, below: u53, limit: u32, keysOnly: bool }],
  /**
   * Writes a value and a lease. `value` null keeps the current value, and `lease` null keeps the current lease. In both cases the key must
   * exist.
   */
  set: [12, { key, value: nullable(value), lease: nullable(leaseOf), ifRevision: condition }],
  /** Deletes the keys of a range at one revision, at most 32,768 keys. Below level 4, it deletes at most 10,000 keys. */
  deleteRange: [13, { from: key, to: nullable(key) }],
  txn: [14, { conditions: list(comparison, { max: TXN_LIST_MAX }), success: operations, failure: operations }],
  /** Deletes the old changes before this revision, as soon as they are 30 s old. */
  compact: [15, { revision: u53 }],
  /** Returns the newest revision, the oldest revision that can still be read, and the limits for the old changes that are kept. */
  history: [16, {}],
  /** Creates a lease. If `id` is null, the replicas choose the id. */
  grantLease: [17, { id: nullable(leaseId), seconds: u53 }],
  keepLeases: [18, { ids: list(leaseId, { max: LEASES_PER_COMMAND_MAX }) }],
  revokeLease: [19, { id: leaseId }],
  /** Returns a lease. If `keys` is true, also returns the keys of the lease that sort after the key in the field `after`. */
  lease: [20, { id: leaseId, keys: bool, after: nullable(key) }],
  leases: [21, { after: nullable(leaseId) }],
  /**
   * Subscribes to all changes after the revision in the field `after`. This command must be the only command of an unordered request. That
   * request gets many answers, and each of them contains the next changes.
   */
  watch: [
    22,
    { after: u53, ranges: list(range, { max: WATCH_RANGES_MAX }), puts: bool, deletes: bool, keysOnly: bool },
  ],
  /** Ends a watch. `sequence` is the sequence of the request that started it. */
  unwatch: [23, { sequence: u53 }],
  /** Like `revokeLease`, but only if the lease belongs to `owner`. From level 6 on. */
  revokeLeaseOf: [24, { id: leaseId, owner: bytes({ min: 32, max: 32 }) }],
  /** Raises the revision of the store to at least this one, which becomes the oldest that can be read. From level 6 on. */
  raiseRevision: [25, { revision: u53 }],
});
export type StoreCommand = Infer<typeof storeCommandSchema>;
export type StoreCommandOf<T extends StoreCommand["type"]> = Extract<StoreCommand, { type: T }>;

const entry = record({
  key,
  value: nullable(value),
  createRevision: u53,
  modRevision: u53,
  version: u53,
  lease: leaseOf,
});
export type StoreEntry = Infer<typeof entry>;

/**
 * One change of one key. A deletion has `version` 0, no value and no lease. `value` is also null if the client asked for keys only
 * (`keysOnly`).
 */
const change = record({
  key,
  revision: u53,
  value: nullable(value),
  createRevision: u53,
  version: u53,
  lease: leaseOf,
});
export type WireChange = Infer<typeof change>;

const leaseState = record({ id: leaseId, owner: bytes({ min: 32, max: 32 }), seconds: u53, leftMs: u53 });
export type LeaseState = Infer<typeof leaseState>;

export const storeResultSchema = union({
  ...RESULTS,
  /** The answer to getAt. `revision` is the revision that was read. `entry` is null if the key did not exist at that revision. */
  entryAt: [10, { revision: u53, entry: nullable(entry) }],
  /**
   * The answer to rangeAt. `next` is the key at which the next page begins, or null if this is the last page. With `reverse`, the next page
   * begins below that key.
   */
  pageAt: [11, { revision: u53, next: nullable(key), entries: list(entry, { max: RANGE_ENTRIES_MAX }) }],
  counted: [12, { revision: u53, next: nullable(key), count: u53 }],
  /** `more` is true if the store still has older versions of the key. */
  versions: [13, { revision: u53, more: bool, versions: list(change, { max: RANGE_ENTRIES_MAX }) }],
  /** `next` is the first key of the range that was not deleted, or null if no key is left. */
  deletedRange: [14, { revision: u53, deleted: u32, next: nullable(key) }],
  /** The answer to a transaction. `results` has the encoded result of each operation that was executed. */
  txn: [15, { succeeded: bool, revision: u53, results: list(bytes({ max: FRAME_BYTES_MAX }), { max: TXN_LIST_MAX }) }],
  /**
   * Answers a read at a revision below `oldest`, the oldest revision that can be read. Also answers `compact`: the store deletes the old
   * changes before revision `oldest` as soon as they are 30 s old.
   */
  compacted: [16, { oldest: u53 }],
  history: [17, { revision: u53, oldest: u53, seconds: u53, changes: u53, bytes: u53 }],
  leaseGranted: [18, { id: leaseId, seconds: u53 }],
  /** The full time of each renewed lease in seconds, in the order of the ids in the command. 0 if the lease does not exist. */
  leasesKept: [19, { seconds: list(u53, { max: LEASES_PER_COMMAND_MAX }) }],
  leaseRevoked: [20, { revision: u53, deleted: u53 }],
  lease: [21, { lease: leaseState, keys: list(key, { max: RANGE_ENTRIES_MAX }), more: bool }],
  leases: [22, { leases: list(leaseState, { max: RANGE_ENTRIES_MAX }), more: bool }],
  /** All changes of a watch with after < revision <= upTo, in order. Changes of the same revision are always in the same answer. */
  changes: [23, { after: u53, upTo: u53, changes: list(change, { max: REVISION_CHANGES_MAX }) }],
});
/** The largest result is an answer to a watch. Each change in it has seven items: a list and six fields. */
const RESULT_ITEMS_MAX = 8 * REVISION_CHANGES_MAX;
/** A result of the key-value service, as replicas send it: one of `Result`, or one that level 2 adds. `type` says which one it is. */
export type StoreResult = Infer<typeof storeResultSchema>;
export type StoreResultOf<T extends StoreResult["type"]> = Extract<StoreResult, { type: T }>;

export const encodeStoreCommand = (command: StoreCommand): Uint8Array => encode(storeCommandSchema, command);
/** Decodes a command of any level. @throws Malformed */
export const decodeStoreCommand = (input: Uint8Array): StoreCommand => decode(storeCommandSchema, input);
export const encodeStoreResult = (result: StoreResult): Uint8Array => encode(storeResultSchema, result);
/** Decodes a result of `STORE_LEVEL` or of an earlier level. @throws Malformed */
export const decodeStoreResult = (input: Uint8Array): StoreResult => decode(storeResultSchema, input, RESULT_ITEMS_MAX);

const LEVELS: Readonly<Record<StoreCommand["type"], number>> = {
  put: FOUNDING_LEVEL,
  get: FOUNDING_LEVEL,
  delete: FOUNDING_LEVEL,
  range: FOUNDING_LEVEL,
  cas: FOUNDING_LEVEL,
  noop: FOUNDING_LEVEL,
  level: REPAIRS_LEVEL,
  getAt: STORE_LEVEL,
  rangeAt: STORE_LEVEL,
  count: STORE_LEVEL,
  versions: STORE_LEVEL,
  set: STORE_LEVEL,
  deleteRange: STORE_LEVEL,
  txn: STORE_LEVEL,
  compact: STORE_LEVEL,
  history: STORE_LEVEL,
  grantLease: STORE_LEVEL,
  keepLeases: STORE_LEVEL,
  revokeLease: STORE_LEVEL,
  lease: STORE_LEVEL,
  leases: STORE_LEVEL,
  watch: STORE_LEVEL,
  unwatch: STORE_LEVEL,
  revokeLeaseOf: HARDENING_LEVEL,
  raiseRevision: HARDENING_LEVEL,
};

/**
 * The level that introduced a command. Below it, replicas answer the command like bytes that are none, because replicas of older releases
 * do so, and all must give the same answer.
 */
export function levelOfCommand(command: StoreCommand): number {
  const level = LEVELS[command.type];
  return carriesLargeValue(command) ? Math.max(level, HARDENING_LEVEL) : level;
}

/** The answer to a transaction with an operation that cannot be decoded, or that does not exist at the level in force. */
export const NO_OPERATION = "an operation of the transaction is no command";

/** The commands that a transaction may contain. */
const OPERATIONS = ["put", "get", "delete", "range", "getAt", "rangeAt", "count", "set", "deleteRange", "txn"] as const;
export type OperationCommand = StoreCommandOf<(typeof OPERATIONS)[number]>;

export function isOperation(command: StoreCommand): command is OperationCommand {
  return (OPERATIONS as readonly string[]).includes(command.type);
}
