/** File system functions for the stores on LevelDB. */
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";

export function textOf(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

export function isMissing(cause: unknown): boolean {
  return (cause as NodeJS.ErrnoException).code === "ENOENT";
}

export async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (cause) {
    if (isMissing(cause)) return false;
    throw cause;
  }
}

/**
 * The total size of the files under `path`; 0 if it is missing. A hard-linked file is counted proportionally. Always an
 * integer, as the status format requires.
 */
export async function sizeBytes(path: string): Promise<number> {
  let bytes = 0;
  try {
    for (const entry of await readdir(path, { withFileTypes: true })) {
      const below = join(path, entry.name);
      bytes += entry.isDirectory() ? await sizeBytes(below) : await shareOf(below);
    }
  } catch (cause) {
    if (!isMissing(cause)) throw cause;
  }
  return bytes;
}

async function shareOf(path: string): Promise<number> {
  try {
    const { size, nlink } = await stat(path);
    return Math.floor(size / Math.max(1, nlink));
  } catch (cause) {
    if (isMissing(cause)) return 0;
    throw cause;
  }
}

/** Null if the path does not exist. */
export async function inodeOf(path: string): Promise<number | null> {
  try {
    return (await stat(path)).ino;
  } catch (cause) {
    if (isMissing(cause)) return null;
    throw cause;
  }
}
