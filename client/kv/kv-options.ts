/**
 * Warns of misspelt options: `ifrevision` would silently make a write unconditional. It warns once instead of throwing, so
 * that programs that pass extra options keep working.
 */

import type {
  CallOptions,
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
import { emitWarning } from "../base/warning.ts";
import type { CacheOptions } from "../cache/cache-types.ts";
import type { WatchOptions } from "../commands/watch-types.ts";
import type { LockOptions } from "../locking/lock.ts";
import type { ReceiptOptions } from "../proofs/receipt-types.ts";
import type { AddClientOptions } from "./party-types.ts";

/** The names of all options of `O`; the compiler checks that none is missing. */
export type Known<O> = Readonly<Record<keyof Required<O>, true>>;

const CALL: Known<CallOptions> = { signal: true, timeoutMs: true };
const READ: Known<ReadOptions> = { ...CALL, consistency: true, ordered: true };
const PAST: Known<PastOptions> = { ...READ, revision: true };
const ENTRY: Known<EntryOptions> = { stamps: true, owner: true, timeLeft: true, onInvalid: true };
const GET: Known<GetOptions> = { ...PAST, ...ENTRY };
const WRITE: Known<WriteOptions> = { ...CALL, deadlineMs: true };
const DELETE: Known<DeleteOptions> = { ...WRITE, ifRevision: true };
export const EXPIRY: Known<ExpiryOptions> = { lease: true, ttl: true, keepTtl: true };
const PUT: Known<PutOptions> = { ...DELETE, ifAbsent: true, ...EXPIRY };
const UPDATE: Known<UpdateOptions> = { ...CALL, ...EXPIRY };
const CAS: Known<CasOptions<unknown>> = { ...WRITE, expect: true, value: true, ...EXPIRY };
const COUNT: Known<CountOptions> = { ...PAST, prefix: true, from: true, to: true };
const RANGE = { ...COUNT, limit: true, reverse: true, keysOnly: true, ...ENTRY } as const;
const LIST: Known<ListOptions> = { ...GET, prefix: true, delimiter: true, limit: true, keysOnly: true };
const CACHE: Known<CacheOptions> = {
  ...CALL,
  prefix: true,
  from: true,
  to: true,
  ...ENTRY,
  maxBytes: true,
};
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
  stamps: true,
  onInvalid: true,
  previous: true,
  progress: true,
  onQuorum: true,
  signal: true,
};

const RECEIPT: Known<ReceiptOptions> = {
  ...CALL,
  key: true,
  prefix: true,
  from: true,
  to: true,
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

const OPTIONS = {
  put: PUT,
  get: GET,
  getMany: GET,
  delete: DELETE,
  deletePrefix: WRITE,
  cas: CAS,
  update: UPDATE,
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
} as const;

export function checkCall(method: keyof typeof OPTIONS, options: object): void {
  checkOptions<object>(method, options, OPTIONS[method]);
}

const WARNED_MAX = 100;
const warned = new Set<string>();

export function checkOptions<O extends object>(call: string, options: O, known: Known<O>): void {
  for (const name in options) if (!Object.hasOwn(known, name)) warn(call, name, Object.keys(known));
}

function warn(call: string, name: string, known: readonly string[]): void {
  const place = `${call}.${name}`;
  if (warned.has(place) || warned.size >= WARNED_MAX) return;
  warned.add(place);
  const meant = known.find((other) => resembles(other, name));
  const advice = meant ? `did you mean ${meant}?` : `it has ${known.join(", ")}`;
  emitWarning(`${call}() has no option ${JSON.stringify(name)}, and ignores it; ${advice}`);
}

const letters = (name: string): string => name.toLowerCase().replace(/[^a-z]/g, "");

/** Whether the names differ only in case and punctuation, or in one letter. */
function resembles(known: string, name: string): boolean {
  const [a, b] = [letters(known), letters(name)];
  if (a === b) return true;
  const [long, short] = a.length >= b.length ? [a, b] : [b, a];
  let at = 0;
  while (at < short.length && long[at] === short[at]) at++;
  const rest = long.slice(at + 1);
  return rest === short.slice(long.length === short.length ? at + 1 : at);
}
