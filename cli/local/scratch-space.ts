/**
 * Finds space for large temporary files: next to the data that a command reads, or else in `TMPDIR`, which every error
 * names.
 */
import { tmpdir } from "node:os";
import { diskSpaceSync, FEW_INODES, lacksInodes, usableBytes } from "../../platform/disk-space.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { inScratchFolder } from "./scratch-folder.ts";

/**
 * After `commit`, the task has visible effects: it is not repeated elsewhere, and its system errors are not about the
 * folder.
 */
type Task<T> = (folder: string, commit: () => void) => Promise<T>;

const NO_SPACE: readonly unknown[] = ["ENOSPC", "EDQUOT", "EFBIG", "STORAGE_FULL"];

export function inTmpdir<T>(task: Task<T>): Promise<T> {
  return inFirstOf([tmpdir()], task);
}

/** Prefers `directory`, because `TMPDIR` may be in memory. `bytes` estimates the need. */
export function inScratchSpace<T>(directory: string, bytes: number, task: Task<T>): Promise<T> {
  const isShort = freeBytes(directory) < Math.min(bytes, freeBytes(tmpdir()));
  return inFirstOf(isShort ? [tmpdir(), directory] : [directory, tmpdir()], task);
}

/** @throws QuorateError STORAGE_FAILED */
async function inFirstOf<T>(parents: readonly string[], task: Task<T>): Promise<T> {
  const failures: string[] = [];
  let isCommitted = false;
  const commit = (): void => {
    isCommitted = true;
  };
  for (const parent of new Set(parents)) {
    try {
      return await inScratchFolder(parent, (folder) => task(folder, commit));
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      const note = lacksInodes(parent) ? ` (${FEW_INODES})` : "";
      if (error instanceof QuorateError && error.detail.store === "scratch") failures.push(error.message + note);
      else if (!isCommitted && (syscall === "mkdtemp" || NO_SPACE.includes(code)))
        failures.push(`${parent} cannot be written ${systemCause(error)}${note}`);
      else throw error;
      if (isCommitted) break;
    }
  }
  const todo = "set TMPDIR to a directory with enough space";
  throw new QuorateError("STORAGE_FAILED", `no space for temporary files: ${failures.join("; ")}; ${todo}`);
}

function freeBytes(directory: string): number {
  try {
    return usableBytes(diskSpaceSync(directory));
  } catch {
    return 0;
  }
}
