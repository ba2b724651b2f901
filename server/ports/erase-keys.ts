/** Erases the secret keys of a removed replica, so that nobody can sign in its name (protocol section 7). */
import {
  closeSync,
  existsSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";

/** The suffix of a text file next to the key file, which explains why the keys are gone. */
export const RETIRED_SUFFIX = ".retired";

/**
 * Writes the `RETIRED_SUFFIX` file first, for later starts. Then overwrites the key file in place, syncs and removes
 * it. Copies in older blocks of the file system or the disk are not erased.
 * @throws a system error if the directory or the file cannot be written
 */
export function eraseKeys(keyPath: string): void {
  const note =
    "This replica was removed from its cluster, and its secret keys were erased. You can delete its directory.\n";
  writeFileSync(`${keyPath}${RETIRED_SUFFIX}`, note, { mode: 0o600, flush: true });
  const file = openSync(keyPath, "r+");
  try {
    writeSync(file, Buffer.alloc(statSync(keyPath).size), 0, undefined, 0);
    fsyncSync(file);
    ftruncateSync(file);
  } finally {
    closeSync(file);
  }
  try {
    rmSync(keyPath);
  } catch {
    // A mount point cannot be removed, so it is left empty.
  }
}

export function areErased(keyPath: string): boolean {
  return existsSync(`${keyPath}${RETIRED_SUFFIX}`) && !(existsSync(keyPath) && statSync(keyPath).size > 0);
}
