/**
 * What a party with a quota can make a replica keep besides its keys, from level 8 on (docs/internals/rules.md, "Bounds
 * per party").
 */
import { RECORDS_MAX, REPLIES_BYTES_MAX } from "../base/limits.ts";

/** A smaller quota gets the bounds of this one, so that a party can always write at a useful rate. */
export const BOUNDS_QUOTA_MIN = 8 * 1024 * 1024;
/** A change's row in the index has about 32 bytes, weighted like a key's. */
const CHANGE_WEIGHT = 256;
const RECORD_WEIGHT = 2_048;
/** The 64 clients that a party can add take at most half of its leases, if none of them may write. */
const READER_SHARES = 128;

/** A party's part of the history. */
export interface HistoryUse {
  readonly changes: number;
  readonly changeBytes: number;
  /**
   * The weight (`weightOf`) of the keys that these changes created. A deleted key stays in the heap as long as they do.
   */
  readonly created: number;
}

/** Above this `historyShare`, the history is shortened. */
export const SHORTENING_SHARE = 1 / 2;

/** The share of its bounds that the party uses. Above 1, puts are refused. */
export function historyShare({ changes, changeBytes, created }: HistoryUse, quota: number): number {
  const base = Math.max(quota, BOUNDS_QUOTA_MIN);
  return Math.max(created / (2 * base), (changeBytes + CHANGE_WEIGHT * changes) / (4 * base));
}

export interface SessionBounds {
  /** Sessions and executed requests. */
  readonly records: number;
  readonly replyBytes: number;
}

/**
 * Never more than an equal share of the client table's totals, so that no party causes the eviction of another's
 * clients.
 */
export function sessionBounds(quota: number, parties: number): SessionBounds {
  const base = Math.max(quota, BOUNDS_QUOTA_MIN);
  return {
    records: Math.floor(Math.min(base / RECORD_WEIGHT, RECORDS_MAX / parties)),
    replyBytes: Math.floor(Math.min(base / 8, REPLIES_BYTES_MAX / parties)),
  };
}

/** The leases of one client without write rights, if its party may have `leases`. Never the party's only one. */
export function readerLeasesMax(leases: number): number {
  return Math.ceil(Math.max(0, leases - 1) / READER_SHARES);
}
