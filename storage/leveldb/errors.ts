/**
 * Classifies LevelDB's errors (docs/internals/formats.md, "Damage, a full disk, or the system"). Damage has a code, but
 * system errors come only as text, which differs between C libraries. So the disk is probed here, to get error
 * numbers.
 */

import { closeSync, existsSync, fsyncSync, openSync, rmSync, writeSync } from "node:fs";
import { dirname, join } from "node:path";
import { type DiskShortage, diskSpaceSync, FEW_INODES, shortageOf } from "../../platform/disk-space.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { damaged, failed, type StoreName } from "../base/byte-store.ts";
import { textOf } from "../base/files.ts";

const MIB = 1024 * 1024;
/** The size of a test write, equal to LevelDB's largest. Needed because free space does not reflect disk quotas. */
const TRIED_MIB = 16;
/** The name of the file for the test write. LevelDB ignores files with this name. */
const TRIED_FILE = "room";
const NO_SPACE: readonly string[] = ["ENOSPC", "EDQUOT"];

/** abstract-level wraps LevelDB's own error in `cause`. */
function levelCause(error: unknown): { code: string; text: string } {
  const cause = (error as { cause?: unknown }).cause ?? error;
  return { code: String((cause as { code?: unknown }).code ?? ""), text: textOf(cause) };
}

function errnoOf(cause: unknown): string {
  return String((cause as NodeJS.ErrnoException).code ?? "");
}

/** Returns the error code, or "" if the write works. */
function tryWriting(directory: string, mebibytes: number): string {
  const path = join(directory, TRIED_FILE);
  try {
    const file = openSync(path, "w", 0o600);
    try {
      const bytes = new Uint8Array(MIB);
      for (let written = 0; written < mebibytes; written++) writeSync(file, bytes);
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    return "";
  } catch (cause) {
    return errnoOf(cause);
  } finally {
    rmSync(path, { force: true });
  }
}

function measuredShortage(directory: string): DiskShortage | null {
  try {
    return shortageOf(diskSpaceSync(directory));
  } catch {
    return null;
  }
}

function shortageIn(directory: string): DiskShortage | null {
  try {
    return measuredShortage(directory) ?? (NO_SPACE.includes(tryWriting(directory, TRIED_MIB)) ? "bytes" : null);
  } catch {
    // If the probe fails, the disk is not known to be full.
    return null;
  }
}

/**
 * Detects a bad sector: reading fails (EIO), but other files can be written. A failed disk or an unresponsive file
 * server does not count as damage.
 */
export function isUnreadable(cause: unknown, directory: string): boolean {
  return errnoOf(cause) === "EIO" && tryWriting(directory, 1) === "";
}

export function lockedError(store: StoreName, path: string, cause?: unknown): QuorateError {
  return new QuorateError(
    "STORAGE_LOCKED",
    `${path} is in use by another server; stop that one first, or give this one its own dataDir`,
    { store },
    cause,
  );
}

/** The error for a store that LevelDB could not open, although all its files can be read. */
export function openError(store: StoreName, path: string, cause: unknown): QuorateError {
  const { code, text } = levelCause(cause);
  if (code === "LEVEL_LOCKED") return lockedError(store, path, cause);
  if (code === "LEVEL_CORRUPTION") return damaged(store, `LevelDB cannot open it (${text})`, {}, cause);
  return systemError({ store, path, what: "could not be opened" }, cause);
}

/** The error for an open store that could not be read or written. */
export function accessError(at: { store: StoreName; path: string; what: string }, cause: unknown): QuorateError {
  const { store, path, what } = at;
  const { code, text } = levelCause(cause);
  if (code === "LEVEL_CORRUPTION") {
    return damaged(store, `LevelDB ${what.replace("could", "reports that it could")}`, {}, cause);
  }
  // Our table reader throws a RangeError for damage.
  if (cause instanceof RangeError || isUnreadable(cause, path)) {
    return damaged(store, `a table cannot be read (${text})`, {}, cause);
  }
  // The file existed at open, so the store was deleted.
  if (!existsSync(join(path, "CURRENT"))) return damaged(store, `its files are gone (${text})`, {}, cause);
  return systemError(at, cause);
}

/** The error for a system failure with no sign of damage. */
export function systemError(
  { store, path, what }: { store: StoreName; path: string; what: string },
  cause: unknown,
): QuorateError {
  const { code, text } = levelCause(cause);
  // There may have been no space for the store's directory.
  const at = existsSync(path) ? path : dirname(path);
  const shortage = NO_SPACE.includes(code) ? (measuredShortage(at) ?? "bytes") : shortageIn(at);
  if (!shortage) return failed(store, `${what} (${text})`, cause);
  const full = shortage === "bytes" ? "is full" : `is full (${FEW_INODES})`;
  return new QuorateError(
    "STORAGE_FULL",
    `the disk under the ${store} store ${full}: no writes are acknowledged until space is freed`,
    { store, shortage },
    cause,
  );
}
