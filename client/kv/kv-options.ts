/** Lists the options of every method of `Kv`, to warn about misspelt options. The compiler checks that no option is missing here. */
import { checkOptions, type Known } from "../base/known-options.ts";
import type {
  CallOptions,
  CasOptions,
  DeleteOptions,
  PageOptions,
  PastOptions,
  PutOptions,
  ReadOptions,
  ScanOptions,
  WriteOptions,
} from "../base/kv-types.ts";
import type { CountOptions, HistoryOptions } from "../base/store-types.ts";
import type { WatchOptions } from "../commands/watch-types.ts";
import type { LockOptions } from "../locking/lock.ts";

const CALL: Known<CallOptions> = { signal: true, timeoutMs: true };
const READ: Known<ReadOptions> = { ...CALL, consistency: true, ordered: true };
const PAST: Known<PastOptions> = { ...READ, revision: true };
const WRITE: Known<WriteOptions> = { ...CALL, deadlineMs: true };
const DELETE: Known<DeleteOptions> = { ...WRITE, ifRevision: true };
const PUT: Known<PutOptions> = { ...DELETE, ifAbsent: true, lease: true };
const CAS: Known<CasOptions<unknown>> = { ...WRITE, expect: true, value: true };
const COUNT: Known<CountOptions> = { ...PAST, prefix: true, from: true, to: true };
const RANGE = { ...COUNT, limit: true, reverse: true, keysOnly: true } as const;
const PAGE: Known<PageOptions> = { ...RANGE, continuation: true };
const SCAN: Known<ScanOptions> = { ...RANGE, pageSize: true };
const HISTORY: Known<HistoryOptions> = { ...READ, limit: true, before: true, keysOnly: true };
const LOCK: Known<LockOptions> = { signal: true, lease: true, onQuorum: true };

const WATCH: Known<WatchOptions> = {
  key: true,
  prefix: true,
  from: true,
  to: true,
  fromRevision: true,
  puts: true,
  deletes: true,
  keysOnly: true,
  previous: true,
  progress: true,
  onQuorum: true,
  signal: true,
};

const OPTIONS = {
  put: PUT,
  get: PAST,
  getMany: PAST,
  delete: DELETE,
  deletePrefix: WRITE,
  cas: CAS,
  update: CALL,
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
  watch: WATCH,
} as const;

/** Warns about each option in `options` that the method does not have. */
export function checkCall(method: keyof typeof OPTIONS, options: object): void {
  checkOptions<object>(method, options, OPTIONS[method]);
}
