/** The types of the public API for history, deleted ranges and leases. Revisions and versions are bigints. */
import type { Bounds, PastOptions, ReadOptions, WriteOptions } from "./kv-types.ts";

/** The id of a lease: 16 hexadecimal digits. */
export type LeaseId = string;

/** Options of `Kv.revokeLease`. */
export interface RevokeOptions extends WriteOptions {
  /**
   * Ends the lease only if it belongs to the client with this id, as `Kv.leases` shows it. A lease whose id another client has chosen, for
   * example through etcd's API, can be revoked only in this way. It needs level 6.
   */
  readonly owner?: string | undefined;
}

/** Options of `Kv.count`. */
export interface CountOptions extends Bounds, PastOptions {}

/** Options of `Kv.history`. */
export interface HistoryOptions extends ReadOptions {
  /** The greatest number of versions. By default all versions that the store keeps. */
  readonly limit?: number | undefined;
  /** Return only versions that are older than this revision. By default the newest version comes first. */
  readonly before?: bigint | undefined;
  /** Leave the values out. False by default. */
  readonly keysOnly?: boolean | undefined;
}

/** The result of `Kv.deletePrefix`. */
export interface DeletedRange {
  /** How many keys were deleted. */
  readonly deleted: number;
  /** The store revision after the last deletion. */
  readonly revision: bigint;
}

/** How much history the store keeps. When the history exceeds one of these limits, the store deletes the oldest changes. */
export interface HistoryLimits {
  /** The largest age of a change in seconds. */
  readonly seconds: number;
  /** The largest number of changes. */
  readonly changes: number;
  /** The largest size of all changes together, in bytes. */
  readonly bytes: number;
}

/** The newest revision, the oldest revision that can still be read, and how much history the store keeps. */
export interface HistoryState extends HistoryLimits {
  /** The newest revision. */
  readonly revision: bigint;
  /** The oldest revision that can be read. */
  readonly oldest: bigint;
}

/** The state of a lease in the cluster. */
export interface LeaseState {
  readonly id: LeaseId;
  /** The id of the client that asked for the lease. */
  readonly owner: string;
  /** The duration of the lease in seconds. It begins again with each renewal. */
  readonly seconds: number;
  /** The time until the lease ends, in milliseconds of the cluster's time. */
  readonly leftMs: number;
}
