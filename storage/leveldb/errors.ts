/**
 * Finds out what an error of LevelDB means (docs/internals/formats.md, "Damage, a full disk, or the system"). LevelDB has an error code for
 * damage. But it reports errors of the operating system only as text, and this text differs between C libraries. So this module itself
 * tests whether the disk has free space and can be written, and uses the error numbers that it gets.
 */
import { closeSync, existsSync, fsyncSync, openSync, rmSync, statfsSync, writeSync } from "node:fs";
import { join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { damaged, failed, type StoreName } from "../base/byte-store.ts";
import { textOf } from "../base/files.ts";

const MIB = 1024 * 1024;
/** If a write fails and less space than this is free, the disk counts as full. */
const ROOM_BYTES = 64 * MIB;
/**
 * The size of a test file. If a disk quota is reached, the operating system may still report free space. Writing this file shows the truth.
 * The file is as large as the largest write of LevelDB.
 */
const TRIED_MIB = 16;
/** The name of the test file. LevelDB ignores files with this name. */
const TRIED_FILE = "room";

/** Returns code and text of the original error of LevelDB. The library abstract-level puts this error into `cause`. */
function levelCause(error: unknown): { code: string; text: string } {
  const cause = (error as { cause?: unknown }).cause ?? error;
  return { code: String((cause as { code?: unknown }).code ?? ""), text: textOf(cause) };
}

function errnoOf(cause: unknown): string {
  return String((cause as NodeJS.ErrnoException).code ?? "");
}

/** Writes a test file to a directory. Returns the error code if this fails, or "" if it works. */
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

function isFull(directory: string): boolean {
  try {
    const { bavail, bsize } = statfsSync(directory);
    if (bavail * bsize < ROOM_BYTES) return true;
    return ["ENOSPC", "EDQUOT"].includes(tryWriting(directory, TRIED_MIB));
  } catch {
    // If the file system does not answer, it is not certain that the disk is full.
    return false;
  }
}

/**
 * Returns true if a file cannot be read because a part of the disk is bad: reading fails (EIO), but other files on the disk can be written.
 * If the whole disk has failed, or a file server does not answer, this does not count as damage.
 */
export function isUnreadable(cause: unknown, directory: string): boolean {
  return errnoOf(cause) === "EIO" && tryWriting(directory, 1) === "";
}

export function lockedError(store: StoreName, path: string, cause?: unknown): QuorateError {
  return new QuorateError(
    "STORAGE_LOCKED",
    `${path} is in use by another server; stop that one first, or give this one a dataDir of its own`,
    { store },
    cause,
  );
}

/** Returns the error for a store that LevelDB could not open, although all its files exist and can be read. */
export function openError(store: StoreName, path: string, cause: unknown): QuorateError {
  const { code, text } = levelCause(cause);
  if (code === "LEVEL_LOCKED") return lockedError(store, path, cause);
  if (code !== "LEVEL_IO_ERROR") return damaged(store, `LevelDB cannot open it (${text})`, {}, cause);
  return systemError({ store, path, what: "could not be opened" }, cause);
}

/** Returns the error for an open store that could not be read or written. */
export function accessError(at: { store: StoreName; path: string; what: string }, cause: unknown): QuorateError {
  const { store, path, what } = at;
  const { code, text } = levelCause(cause);
  if (code === "LEVEL_CORRUPTION") {
    return damaged(store, `LevelDB ${what.replace("could", "says it could")}`, {}, cause);
  }
  // The code that reads tables without LevelDB throws a RangeError for damage.
  if (cause instanceof RangeError || isUnreadable(cause, path)) {
    return damaged(store, `a table cannot be read (${text})`, {}, cause);
  }
  // The file existed when the store was opened, so somebody has deleted it.
  if (!existsSync(join(path, "CURRENT"))) return damaged(store, `its files are gone (${text})`, {}, cause);
  return systemError(at, cause);
}

/** Returns the error for a failure of the operating system. In this case, there is no sign that the files are damaged. */
export function systemError(
  { store, path, what }: { store: StoreName; path: string; what: string },
  cause: unknown,
): QuorateError {
  if (!["ENOSPC", "EDQUOT"].includes(errnoOf(cause)) && !isFull(path)) {
    return failed(store, `${what} (${levelCause(cause).text})`, cause);
  }
  return new QuorateError(
    "STORAGE_FULL",
    `the disk under the ${store} store is full: nothing is acknowledged until there is room`,
    { store },
    cause,
  );
}
