/** File system functions for the stores on LevelDB. */
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";

export function textOf(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

export function isMissing(cause: unknown): boolean {
  return (cause as NodeJS.ErrnoException).code === "ENOENT";
}

/** For `catch`: turns the system error with this code into null, and rethrows all others. */
export function nullOn(code: string): (cause: unknown) => null {
  return (cause) => {
    if ((cause as NodeJS.ErrnoException).code === code) return null;
    throw cause;
  };
}

export async function exists(path: string): Promise<boolean> {
  return (await inodeOf(path)) !== null;
}

/**
 * The total size of the files under `path`; 0 if it is missing. A hard-linked file is counted proportionally. Always an
 * integer, as the status format requires.
 */
export async function sizeBytes(path: string): Promise<number> {
  let bytes = 0;
  for (const entry of (await readdir(path, { withFileTypes: true }).catch(nullOn("ENOENT"))) ?? []) {
    const below = join(path, entry.name);
    bytes += entry.isDirectory() ? await sizeBytes(below) : await shareOf(below);
  }
  return bytes;
}

async function shareOf(path: string): Promise<number> {
  const found = await stat(path).catch(nullOn("ENOENT"));
  return found ? Math.floor(found.size / Math.max(1, found.nlink)) : 0;
}

/** Null if the path does not exist. */
export async function inodeOf(path: string): Promise<number | null> {
  return (await stat(path).catch(nullOn("ENOENT")))?.ino ?? null;
}
