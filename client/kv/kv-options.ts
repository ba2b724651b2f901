/** The options of each method of `Kv` and each operation of a transaction, so that any other is refused. */

import { QuorateError } from "../../protocol/base/errors.ts";
import type {
  Bounds,
  CasOptions,
  CountOptions,
  DeleteOptions,
  EntryOptions,
  ExpiryOptions,
  GetOptions,
  HistoryOptions,
  ListOptions,
  PageOptions,
  PastOptions,
  PutOptions,
  ReadOptions,
  ScanOptions,
  UpdateOptions,
  WriteOptions,
} from "../base/kv-types.ts";
import { CALL, checkOptions, checkSurplus, type Known, kindOf } from "../base/options.ts";
import type { CacheOptions } from "../cache/cache-types.ts";
import type { Operation, PageOperationOptions } from "../commands/txn-types.ts";
import type { WatchOptions } from "../commands/watch-types.ts";
import type { LockOptions } from "../locking/lock.ts";
import type { ReceiptOptions } from "../proofs/receipt-types.ts";
import type { AddClientOptions } from "./party-types.ts";
import type { TransactOptions, TransactPutOptions, TransactRangeOptions } from "./transact-types.ts";

const BOUNDS: Known<Bounds> = { prefix: true, from: true, to: true };
const READ: Known<ReadOptions> = { ...CALL, consistency: true, ordered: true };
const PAST: Known<PastOptions> = { ...READ, revision: true };
const ENTRY: Known<EntryOptions> = { stamps: true, owner: true, timeLeft: true, onInvalid: true };
const GET: Known<GetOptions> = { ...PAST, ...ENTRY };
const WRITE: Known<WriteOptions> = { ...CALL, deadlineMs: true };
const DELETE: Known<DeleteOptions> = { ...WRITE, ifRevision: true };
const EXPIRY: Known<ExpiryOptions> = { lease: true, ttl: true, keepTtl: true };
const PUT: Known<PutOptions> = { ...DELETE, ifAbsent: true, ...EXPIRY };
const UPDATE: Known<UpdateOptions> = { ...CALL, ...EXPIRY };
const TRANSACT: Known<TransactOptions> = { ...WRITE, if: true };
const TX_PUT: Known<TransactPutOptions> = { ...EXPIRY, ifAbsent: true, ifRevision: true };
const TX_RANGE: Known<TransactRangeOptions> = { ...BOUNDS, limit: true, reverse: true };
const CAS: Known<CasOptions<unknown>> = { ...WRITE, expect: true, value: true, ...EXPIRY };
const COUNT: Known<CountOptions> = { ...PAST, ...BOUNDS };
const RANGE = { ...COUNT, limit: true, reverse: true, keysOnly: true, ...ENTRY } as const;
const LIST: Known<ListOptions> = { ...GET, prefix: true, delimiter: true, limit: true, keysOnly: true };
const CACHE: Known<CacheOptions> = { ...CALL, ...BOUNDS, ...ENTRY, maxBytes: true };
const PAGE: Known<PageOptions> = { ...RANGE, continuation: true };
const SCAN: Known<ScanOptions> = { ...RANGE, pageSize: true };
const HISTORY: Known<HistoryOptions> = {
  ...READ,
  limit: true,
  before: true,
  keysOnly: true,
  stamps: true,
  onInvalid: true,
};
const LOCK: Known<LockOptions> = { ...CALL, lease: true, onQuorum: true };

const WATCH: Known<WatchOptions> = {
  key: true,
  ...BOUNDS,
  initial: true,
  fromRevision: true,
  puts: true,
  deletes: true,
  keysOnly: true,
  stamps: true,
  onInvalid: true,
  previous: true,
  progress: true,
  onQuorum: true,
  onLag: true,
  signal: true,
};

const RECEIPT: Known<ReceiptOptions> = {
  ...CALL,
  key: true,
  ...BOUNDS,
  ranges: true,
  revision: true,
  changesAfter: true,
  graceMs: true,
};

const ADD_CLIENT: Known<AddClientOptions> = {
  ...WRITE,
  identity: true,
  name: true,
  read: true,
  write: true,
  expiresMs: true,
};

const OP_PAGE: Known<PageOperationOptions> = { ...BOUNDS, limit: true, reverse: true, keysOnly: true, revision: true };

const OPTIONS = {
  put: PUT,
  get: GET,
  getMany: GET,
  delete: DELETE,
  deletePrefix: WRITE,
  cas: CAS,
  update: UPDATE,
  transact: TRANSACT,
  "tx.put": TX_PUT,
  "tx.range": TX_RANGE,
  "tx.count": BOUNDS,
  page: PAGE,
  range: SCAN,
  count: COUNT,
  history: HISTORY,
  commit: WRITE,
  lease: WRITE,
  leases: READ,
  renewLease: CALL,
  revokeLease: { owner: true, ...WRITE },
  lock: LOCK,
  tryLock: LOCK,
  elect: LOCK,
  leader: READ,
  compact: WRITE,
  raiseRevision: WRITE,
  historyState: READ,
  now: CALL,
  watch: WATCH,
  watchRevisions: WATCH,
  list: LIST,
  cache: CACHE,
  receipt: RECEIPT,
  whoami: CALL,
  rules: READ,
  offer: WRITE,
  cancelOffer: WRITE,
  addClient: ADD_CLIENT,
  revokeClient: WRITE,
  level: READ,
  compare: BOUNDS,
  "op.put": EXPIRY,
  "op.get": { revision: true },
  "op.page": { ...OP_PAGE, continuation: true },
  "op.count": { ...BOUNDS, revision: true },
} as const;

/** `surplus` is the argument after the options. @throws QuorateError INVALID_ARGUMENT */
export function checkCall(method: keyof typeof OPTIONS, options: object, surplus?: unknown): void {
  if (surplus !== undefined) checkSurplus(method, surplus, "put all options into one object");
  checkOptions<object>(method, options, OPTIONS[method]);
}

/** The fields of each operation. Programs also build operations themselves, or add to those of `op`. */
const FIELDS = {
  put: { type: true, key: true, value: true, ...EXPIRY },
  get: { type: true, key: true, revision: true },
  delete: { type: true, key: true },
  page: { type: true, ...OPTIONS["op.page"] },
  count: { type: true, ...OPTIONS["op.count"] },
  deleteRange: { type: true, ...BOUNDS },
  txn: { type: true, conditions: true, success: true, failure: true },
} as const;

/** @throws QuorateError INVALID_ARGUMENT if this is no operation, or has a field that would be ignored */
export function checkOperation(operation: Operation<unknown>): void {
  if (!Object.hasOwn(FIELDS, operation?.type)) {
    const advice = Array.isArray(operation)
      ? "spread it, as in do(...operations)"
      : "create one with op, such as op.put()";
    throw new QuorateError("INVALID_ARGUMENT", `${kindOf(operation)} is not an operation; ${advice}`);
  }
  // The private members of a `Txn` are plain fields in the programs' bundles.
  if ("commit" in operation) return;
  checkOptions<object>(`op.${operation.type}`, operation, FIELDS[operation.type]);
}
