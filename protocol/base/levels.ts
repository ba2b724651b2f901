/**
 * The levels of the replicated state (protocol section 9). A level is a number that stands for all rules of execution: limits,
 * codes and texts of results, names and contents of entries, and what makes a proposal invalid for every replica. A replica can execute by
 * the rules of every level up to `LEVEL_NEWEST`. For each level, its results are the same as those of the release that introduced the
 * level.
 *
 * Where two levels differ, the code that executes a command asks for the level: `level() >= REPAIRS_LEVEL ? new : old`.
 */
import { QuorateError } from "./errors.ts";

/** The first level: replicas execute everything as release 0.1.0 does. */
export const FOUNDING_LEVEL = 0;
/** This level corrects errors in the rules of release 0.1.0. */
export const REPAIRS_LEVEL = 1;
/** This level adds the history (old changes of the store that can still be read), transactions, watches and leases (docs/internals/store.md). */
export const STORE_LEVEL = 2;
/**
 * From this level on, links between replicas are always encrypted, and administrators can forbid connections of clients that are not
 * encrypted (protocol section 2, "Encryption").
 */
export const ENCRYPTION_LEVEL = 3;
/**
 * From this level on, transactions follow the rules of etcd in two more cases, one command can delete more keys, replicas refuse limits of
 * the history that are too low, and they keep young changes longer (protocol section 9).
 */
export const ETCD_LEVEL = 4;
/**
 * This level changes no result. It makes replicas faster: they hash each large request only once, use a cheaper checksum on disk, and
 * keep large values in files (protocol section 9).
 */
export const SPEED_LEVEL = 5;
/** Rules that limit what one faulty member or client can do to the others (protocol section 9). */
export const HARDENING_LEVEL = 6;
/** The newest level that this release can execute. */
export const LEVEL_NEWEST: number = HARDENING_LEVEL;

/** The name of the entry with the level in force. It is part of the replicated state. At level 0 there is no such entry. */
export const LEVEL_ENTRY = "mlevel";

export function isLevelUnknown(error: unknown): error is QuorateError {
  return error instanceof QuorateError && error.code === "LEVEL_UNKNOWN";
}

/** Returns the error for a cluster whose level is higher than this release can execute. The operator must start a later release. */
export function levelUnknown(level: number, newest: number): QuorateError {
  const message = `this cluster is at level ${level}, and this release knows levels up to ${newest}; start a later release`;
  return new QuorateError("LEVEL_UNKNOWN", message, { level, newest });
}
