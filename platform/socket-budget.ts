/**
 * Bounds the connections of clients by the file descriptors of the process (protocol section 8). Even an idle
 * connection takes one, and a server must still be able to open its files and its own connections.
 */
import { readFileSync } from "node:fs";

/** Descriptors reserved for the stores, links and other files, but at most half of all descriptors. */
const RESERVED = 4_096;
const ADMIN_MAX = 256;
const ADMIN_SHARE = 8;
/** The limit assumed if the real one cannot be read. */
const DESCRIPTORS_ASSUMED = 8_192;

export interface SocketBudget {
  readonly descriptors: number;
  readonly clients: number;
  readonly admin: number;
}

export function socketBudget(descriptors = descriptorsMax()): SocketBudget {
  const outsiders = Math.max(Math.floor(descriptors / 2), descriptors - RESERVED);
  const admin = Math.min(ADMIN_MAX, Math.floor(outsiders / ADMIN_SHARE));
  return { descriptors, clients: outsiders - admin, admin };
}

/** At startup, Node.js raises this limit as far as the system allows. */
function descriptorsMax(): number {
  try {
    const limit = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return limit === undefined ? DESCRIPTORS_ASSUMED : Number(limit);
  } catch {
    return DESCRIPTORS_ASSUMED;
  }
}
