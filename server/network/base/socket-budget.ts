/**
 * Limits how many connections clients may hold open at a replica (protocol section 8). Every connection uses a file descriptor,
 * even if nothing is sent on it. A replica without a free descriptor cannot open the files of its stores, and then it cannot keep its
 * guarantees. So some descriptors of the process are reserved for these files.
 */
import { readFileSync } from "node:fs";

/**
 * The number of descriptors that are reserved for the files of the journal and the state store, for links, and for other files of the
 * process. If the process may open fewer than twice this number of files, half of its descriptors are reserved.
 */
const RESERVED = 4_096;
const ADMIN_MAX = 256;
const ADMIN_SHARE = 8;
/**
 * The limit of open files that is assumed if the real limit cannot be read. Systems on which this happens allow at least so many open
 * files.
 */
const DESCRIPTORS_ASSUMED = 8_192;

export interface SocketBudget {
  /** The limit of open files of the process. */
  readonly descriptors: number;
  readonly clients: number;
  readonly admin: number;
}

export function socketBudget(descriptors = descriptorsMax()): SocketBudget {
  const outsiders = Math.max(Math.floor(descriptors / 2), descriptors - RESERVED);
  const admin = Math.min(ADMIN_MAX, Math.floor(outsiders / ADMIN_SHARE));
  return { descriptors, clients: outsiders - admin, admin };
}

/** Returns how many files this process may open. At its start, Node.js raises this limit as far as the system allows. */
function descriptorsMax(): number {
  try {
    const limit = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return limit === undefined ? DESCRIPTORS_ASSUMED : Number(limit);
  } catch {
    return DESCRIPTORS_ASSUMED;
  }
}
