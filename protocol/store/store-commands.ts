/**
 * The commands and results from `SINCE.store` on: reads of old revisions, transactions, leases and watches (protocol
 * section 10).
 *
 * A read at revision 0 reads the newest. A range is from <= key < to, without an end if `to` is null; for a single key,
 * `to` is the key and a zero byte. One read examines a bounded number of keys, so a page can be empty although `next`
 * is not null.
 */
import {
  bool,
  bytes,
  decode,
  decodeShort,
  encode,
  type Infer,
  i64,
  list,
  nullable,
  record,
  text,
  u32,
  u53,
  union,
} from "../base/codec.ts";
import { FOUNDING_LEVEL, SINCE } from "../base/levels.ts";
import {
  DELIMITER_BYTES_MAX,
  EARLIER_DECODED_BYTES_MAX,
  FRAME_BYTES_MAX,
  LEASES_PER_COMMAND_MAX,
  RANGE_ENTRIES_MAX,
  REQUEST_BYTES_MAX,
  REVISION_CHANGES_MAX,
  TXN_LIST_MAX,
  WATCH_RANGES_MAX,
} from "../base/limits.ts";
import { COMMANDS, condition, key, RESULTS, value } from "./commands.ts";
import {
  decodeFlatCommand,
  decodeFlatResult,
  encodeDerivedResult,
  encodeDerivedWrite,
  encodeFlatPage,
  encodeFlatResult,
  encodeGet,
  encodePage,
  encodePut,
} from "./flat-codec.ts";
import { NUMBER_BYTES } from "./numbered-keys.ts";
import { PARTY_COMMANDS, PARTY_RESULTS } from "./party-commands.ts";

/** A lease id is never all zeros. A client may choose it. */
const leaseId = bytes({ min: 8, max: 8 });
/** A lease id, or empty for none. */
const leaseOf = bytes({ max: 8 });
const range = record({ from: key, to: nullable(key) });

/** `target` is an index into this list. */
export const TARGETS = ["value", "createRevision", "modRevision", "version", "lease"] as const;
/** The target that compares the number of keys in the range. From level 8 on. */
export const KEY_COUNT_TARGET: number = TARGETS.length;
/** `relation` is an index into this list. */
export const RELATIONS = ["=", "!=", "<", ">"] as const;

/**
 * Must hold for the key `from`, or for every key of the range. `bytes` is compared bytewise with a value or lease, and
 * `number` with any other field.
 */
export const comparison = record({
  from: key,
  to: nullable(key),
  target: u32,
  relation: u32,
  number: u53,
  bytes: value,
});
export type Comparison = Infer<typeof comparison>;

/** Encoded commands for which `isOperation` holds. */
const operations = list(bytes({ max: REQUEST_BYTES_MAX }), { max: TXN_LIST_MAX });

/** The reads that `stamped` may contain. */
const READS = {
  getAt: [8, { key, revision: u53 }],
  rangeAt: [9, { from: key, to: nullable(key), revision: u53, limit: u32, reverse: bool, keysOnly: bool }],
  /**
   * Like `rangeAt`, but of each folder only the first key, without its value. A key's folder ends with its first
   * `delimiter` after `prefixBytes`. From level 9 on.
   */
  childrenAt: [
    39,
    {
      from: key,
      to: nullable(key),
      revision: u53,
      limit: u32,
      keysOnly: bool,
      prefixBytes: u32,
      delimiter: bytes({ min: 1, max: DELIMITER_BYTES_MAX }),
    },
  ],
  /** The versions older than revision `below`, newest first; all of them if it is 0. */
  versions: [11, { key, below: u53, limit: u32, keysOnly: bool }],
  /**
   * Subscribes to the changes after revision `after`. It must be alone in an unordered request, which then gets many
   * answers.
   */
  watch: [
    22,
    { after: u53, ranges: list(range, { max: WATCH_RANGES_MAX }), puts: bool, deletes: bool, keysOnly: bool },
  ],
} as const;

export const storeCommandSchema = union({
  ...COMMANDS,
  ...READS,
  ...PARTY_COMMANDS,
  count: [10, { from: key, to: nullable(key), revision: u53 }],
  /** A `value` or `lease` of null keeps the current one, and then the key must exist. */
  set: [12, { key, value: nullable(value), lease: nullable(leaseOf), ifRevision: condition }],
  /** Deletes, in one revision, up to `RANGE_DELETED_KEYS_MAX` keys (`DELETED_KEYS_MAX` below level 4). */
  deleteRange: [13, { from: key, to: nullable(key) }],
  txn: [14, { conditions: list(comparison, { max: TXN_LIST_MAX }), success: operations, failure: operations }],
  /** Deletes the changes before this revision, as soon as they are 30 s old. */
  compact: [15, { revision: u53 }],
  /** The newest and the oldest readable revision, and the retention. */
  history: [16, {}],
  /** If `id` is null, the replicas choose it. */
  grantLease: [17, { id: nullable(leaseId), seconds: u53 }],
  keepLeases: [18, { ids: list(leaseId, { max: LEASES_PER_COMMAND_MAX }) }],
  revokeLease: [19, { id: leaseId }],
  /** With `keys`, also the keys of the lease that sort after `after`. */
  lease: [20, { id: leaseId, keys: bool, after: nullable(key) }],
  leases: [21, { after: nullable(leaseId) }],
  /** `sequence` identifies the `watch` request. */
  unwatch: [23, { sequence: u53 }],
  /** Like `revokeLease`, but only if the lease belongs to `owner`. From level 6 on. */
  revokeLeaseOf: [24, { id: leaseId, owner: bytes({ min: 32, max: 32 }) }],
  /** Raises the store's revision to at least this value, and makes older revisions unreadable. From level 6 on. */
  raiseRevision: [25, { revision: u53 }],
  /** The store's revision and the agreed time. It must be ordered. From level 6 on. */
  now: [26, {}],
  /** Performs the inner read, and adds each entry's write time and writer. From level 6 on. */
  stamped: [27, { command: union(READS) }],
  /** The name that the administrators have given to a client. From level 6 on. */
  name: [28, { client: bytes({ min: 32, max: 32 }) }],
  /**
   * The compaction mark: the revision of the last Compact of the etcd API, which all API servers share. From level 8
   * on.
   */
  compactionMark: [34, {}],
  /** Raises the mark to `mark`, and executes `compact` with `revision`. From level 8 on. */
  markCompaction: [35, { mark: u53, revision: u53 }],
  /** The sender's lease for keys with this TTL, which is granted if it does not exist. From level 9 on. */
  shareLease: [37, { seconds: u53 }],
  /** The time that is left of the lease that the key had at `revision`. It must be ordered. From level 9 on. */
  timeLeft: [38, { key, revision: u53 }],
  /** Like `revokeLease`, but ends no holding of a lease that was granted after `revision`. From level 12 on. */
  revokeLeaseAt: [40, { id: leaseId, revision: u53 }],
  /** Creates a key that begins with `prefix`, and sorts after those of earlier appends. From level 13 on. */
  append: [41, { prefix: key, value, lease: leaseOf }],
  /** Adds to a decimal integer. `lease` applies only if the key is missing. From level 13 on. */
  increment: [42, { key, by: i64, min: nullable(i64), max: nullable(i64), lease: leaseOf }],
});
export type StoreCommand = Infer<typeof storeCommandSchema>;
export type StoreCommandOf<T extends StoreCommand["type"]> = Extract<StoreCommand, { type: T }>;

const ENTRY = {
  key,
  value: nullable(value),
  createRevision: u53,
  modRevision: u53,
  version: u53,
  lease: leaseOf,
};
const entry = record(ENTRY);
export type StoreEntry = Infer<typeof entry>;

/** A deletion has `version` 0, no value and no lease. With `keysOnly`, no change has a value. */
const CHANGE = {
  key,
  revision: u53,
  value: nullable(value),
  createRevision: u53,
  version: u53,
  lease: leaseOf,
};
const change = record(CHANGE);
export type WireChange = Infer<typeof change>;

/** The time and writer of a change; see `WireStamp`. */
const STAMP = { timeMs: u53, writer: bytes({ max: 32 }) };
const stampedEntry = record({ ...ENTRY, ...STAMP });
const stampedChange = record({ ...CHANGE, ...STAMP });
export type StampedChange = Infer<typeof stampedChange>;

const leaseState = record({ id: leaseId, owner: bytes({ min: 32, max: 32 }), seconds: u53, leftMs: u53 });
export type LeaseState = Infer<typeof leaseState>;

export const storeResultSchema = union({
  ...RESULTS,
  ...PARTY_RESULTS,
  /** `entry` is null if the key did not exist at the `revision` that was read. */
  entryAt: [10, { revision: u53, entry: nullable(entry) }],
  /** The next page begins at `next` (with `reverse`: below it), which is null on the last page. */
  pageAt: [11, { revision: u53, next: nullable(key), entries: list(entry, { max: RANGE_ENTRIES_MAX }) }],
  counted: [12, { revision: u53, next: nullable(key), count: u53 }],
  /** `more`: the store has older versions. */
  versions: [13, { revision: u53, more: bool, versions: list(change, { max: RANGE_ENTRIES_MAX }) }],
  /** `next` is the first key of the range that was not deleted, or null if no key is left. */
  deletedRange: [14, { revision: u53, deleted: u32, next: nullable(key) }],
  /** `results` has the encoded result of each executed operation. */
  txn: [15, { succeeded: bool, revision: u53, results: list(bytes({ max: FRAME_BYTES_MAX }), { max: TXN_LIST_MAX }) }],
  /** Answers a read below `oldest`, the oldest readable revision. Also answers `compact`. */
  compacted: [16, { oldest: u53 }],
  history: [17, { revision: u53, oldest: u53, seconds: u53, changes: u53, bytes: u53 }],
  leaseGranted: [18, { id: leaseId, seconds: u53 }],
  /** The TTL of each lease, in the order of the command's ids; 0 if it does not exist. */
  leasesKept: [19, { seconds: list(u53, { max: LEASES_PER_COMMAND_MAX }) }],
  leaseRevoked: [20, { revision: u53, deleted: u53 }],
  lease: [21, { lease: leaseState, keys: list(key, { max: RANGE_ENTRIES_MAX }), more: bool }],
  leases: [22, { leases: list(leaseState, { max: RANGE_ENTRIES_MAX }), more: bool }],
  /** The changes with after < revision <= upTo, in order. A revision is never split between answers. */
  changes: [23, { after: u53, upTo: u53, changes: list(change, { max: REVISION_CHANGES_MAX }) }],
  now: [24, { revision: u53, timeMs: u53 }],
  /** The results of `stamped` reads, which add each entry's write time and writer. */
  stampedEntryAt: [25, { revision: u53, entry: nullable(stampedEntry) }],
  stampedPageAt: [26, { revision: u53, next: nullable(key), entries: list(stampedEntry, { max: RANGE_ENTRIES_MAX }) }],
  stampedVersions: [27, { revision: u53, more: bool, versions: list(stampedChange, { max: RANGE_ENTRIES_MAX }) }],
  /**
   * Watch changes with time and writer. These are sent only once per revision, so that the largest revision fits a
   * frame.
   */
  stampedChanges: [28, { after: u53, upTo: u53, changes: list(stampedChange, { max: REVISION_CHANGES_MAX }) }],
  /** The name is empty if the client has none. */
  name: [29, { name: text({ max: 128 }) }],
  /**
   * `mark` is null if none is set. `markCompaction` gets this result only if it came too late, and `compacted`
   * otherwise.
   */
  compactionMark: [34, { revision: u53, mark: nullable(u53) }],
  leaseShared: [36, { id: leaseId, leftMs: u53 }],
  /** 0 if there is no such lease. */
  timeLeft: [37, { leftMs: u53 }],
  /** The new key is the command's prefix and `suffix`. Without the prefix, the result fits into a full reply. */
  appended: [38, { suffix: bytes({ min: NUMBER_BYTES, max: NUMBER_BYTES }), revision: u53 }],
  incremented: [39, { value: i64, createRevision: u53, modRevision: u53, version: u53 }],
});
/** The largest result is an answer to a watch, with up to nine items for each change: a list and eight fields. */
const RESULT_ITEMS_MAX = 10 * REVISION_CHANGES_MAX;
/**
 * A result of the key-value service, as replicas send it: one of `Result`, or one of the other store commands. `type`
 * says which one it is.
 */
export type StoreResult = Infer<typeof storeResultSchema>;
export type StoreResultOf<T extends StoreResult["type"]> = Extract<StoreResult, { type: T }>;

export const encodeStoreCommand = (command: StoreCommand): Uint8Array => {
  if (command.type === "put") return encodePut(command);
  if (command.type === "append" || command.type === "increment") return encodeDerivedWrite(command);
  return command.type === "get" ? encodeGet(command.key) : encode(storeCommandSchema, command);
};
/** Decodes commands of all levels. @throws Malformed */
export const decodeStoreCommand = (input: Uint8Array): StoreCommand =>
  decodeFlatCommand(input) ?? decodeShort(storeCommandSchema, input);
export const encodeStoreResult = (result: StoreResult): Uint8Array => {
  switch (result.type) {
    case "written":
    case "found":
      return encodeFlatResult(result);
    case "appended":
    case "incremented":
      return encodeDerivedResult(result);
    case "pageAt":
      return encodeFlatPage(result);
    case "page":
    case "stampedPageAt":
    // One request can have 10,000s of these, or of their entries.
    case "txn":
    case "absent":
    case "deleted":
    case "counted":
    case "entryAt":
    case "leases":
    case "whoami":
    case "changes":
    case "stampedChanges":
      return encodePage(storeResultSchema.wire(result));
    default:
      return encode(storeResultSchema, result);
  }
};
/** Decodes results of all levels. @throws Malformed */
export const decodeStoreResult = (input: Uint8Array): StoreResult =>
  decodeFlatResult(input) ?? decode(storeResultSchema, input, RESULT_ITEMS_MAX);

const LEVELS: Readonly<Record<StoreCommand["type"], number>> = {
  put: FOUNDING_LEVEL,
  get: FOUNDING_LEVEL,
  delete: FOUNDING_LEVEL,
  range: FOUNDING_LEVEL,
  cas: FOUNDING_LEVEL,
  noop: FOUNDING_LEVEL,
  level: SINCE.levelQuery,
  getAt: SINCE.store,
  rangeAt: SINCE.store,
  childrenAt: SINCE.folderPages,
  count: SINCE.store,
  versions: SINCE.store,
  set: SINCE.store,
  deleteRange: SINCE.store,
  txn: SINCE.store,
  compact: SINCE.store,
  history: SINCE.store,
  grantLease: SINCE.store,
  keepLeases: SINCE.store,
  revokeLease: SINCE.store,
  lease: SINCE.store,
  leases: SINCE.store,
  watch: SINCE.store,
  unwatch: SINCE.store,
  revokeLeaseOf: SINCE.protectedLeases,
  raiseRevision: SINCE.raisedRevisions,
  now: SINCE.stamps,
  name: SINCE.names,
  stamped: SINCE.stamps,
  whoami: SINCE.rules,
  rules: SINCE.rules,
  addClient: SINCE.rules,
  revokeClient: SINCE.rules,
  succession: SINCE.successors,
  inheritance: SINCE.freeInheritance,
  compactionMark: SINCE.compactionMark,
  markCompaction: SINCE.compactionMark,
  shareLease: SINCE.sharedLeases,
  timeLeft: SINCE.sharedLeases,
  revokeLeaseAt: SINCE.datedRevocations,
  append: SINCE.derivedWrites,
  increment: SINCE.derivedWrites,
};

/**
 * The level that introduced a command. Below it, replicas treat the command as undecodable, because older releases do
 * and all replicas must give the same answer.
 */
export function levelOfCommand(command: StoreCommand): number {
  if (command.type === "stamped") return Math.max(LEVELS.stamped, LEVELS[command.command.type]);
  const level = LEVELS[command.type];
  return carriesLargeValue(command) ? Math.max(level, SINCE.largeValues) : level;
}

/** The error message for an operation that cannot be decoded, or does not exist at the current level. */
export const NO_OPERATION = "an operation of the transaction is no command";

function isLarge(bytes: Uint8Array | null): boolean {
  return bytes !== null && bytes.length > EARLIER_DECODED_BYTES_MAX;
}

/** The fields of a command that can hold a value. A transaction's operations are checked as separate commands. */
interface ValueFields {
  readonly type: string;
  readonly value?: Uint8Array | null;
  readonly payload?: Uint8Array;
  readonly conditions?: readonly { readonly bytes: Uint8Array }[];
}

/** Below level 6, such a command is invalid (docs/internals/store.md, "Large values"). */
function carriesLargeValue({ value, payload, conditions }: ValueFields): boolean {
  return conditions ? conditions.some(({ bytes }) => isLarge(bytes)) : isLarge(value ?? payload ?? null);
}
