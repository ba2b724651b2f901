/**
 * The levels of the replicated state (protocol section 9). A level stands for all rules of execution: limits, codes and
 * texts of results, names and contents of entries, and what makes a proposal invalid for every replica. At each level
 * up to `LEVEL_NEWEST`, results equal those of the release that introduced it. Where levels differ, the code asks:
 * `level() >= REPAIRS_LEVEL ? new : old`.
 */
import { QuorateError } from "./errors.ts";

/** The rules of release 0.1.0. */
export const FOUNDING_LEVEL = 0;
/** Corrects errors in these rules. */
export const REPAIRS_LEVEL = 1;
/** Adds the history, transactions, watches and leases (docs/internals/store.md). */
export const STORE_LEVEL = 2;
/** Links are always encrypted, and administrators can forbid clients without encryption. */
export const ENCRYPTION_LEVEL = 3;
/**
 * Two more rules of etcd's transactions, larger deletions of ranges, lower bounds for the limits of the history, and
 * longer retention of young changes.
 */
export const ETCD_LEVEL = 4;
/**
 * Changes no result: large requests are hashed once, the checksum on disk is cheaper, and large values lie in files.
 */
export const SPEED_LEVEL = 5;
/** Limits what one faulty member or client can do to the others. */
export const HARDENING_LEVEL = 6;
/** Isolates parties from each other: replicated space limits, and revocations that leave no access behind. */
export const ISOLATION_LEVEL = 7;
export const LEVEL_NEWEST: number = ISOLATION_LEVEL;

/** The entry of the replicated state with the level in force. It does not exist at level 0. */
export const LEVEL_ENTRY = "mlevel";

export function isLevelUnknown(error: unknown): error is QuorateError {
  return error instanceof QuorateError && error.code === "LEVEL_UNKNOWN";
}

export function levelUnknown(level: number, newest: number): QuorateError {
  const message = `this cluster is at level ${level}, and this release knows levels up to ${newest}; start a later release`;
  return new QuorateError("LEVEL_UNKNOWN", message, { level, newest });
}
