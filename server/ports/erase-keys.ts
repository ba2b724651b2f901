/**
 * Erases the secret keys of a replica that was removed from the cluster. After that, nobody can sign in its name (protocol section
 * 7).
 */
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

/**
 * The suffix of a text file beside the key file. The text says that the keys were erased because their replica is not a member any more.
 */
export const RETIRED_SUFFIX = ".retired";

/**
 * Overwrites the key file in place, syncs it to disk, and removes it. Copies that the file system or the disk keeps in older blocks are not
 * erased. This function first writes the file with `RETIRED_SUFFIX`, so that the replica can say at a later start why the keys are gone. A
 * key file that is a mount point cannot be removed. It stays as an empty file. @throws Error of the system when the folder or the file
 * cannot be written
 */
export function eraseKeys(keyPath: string): void {
  const note =
    "This replica was removed from its cluster, and its secret keys were erased. Its folder is yours to delete.\n";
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
    // The file stays, but it is empty.
  }
}

/** Returns whether the keys of this key file were erased. */
export function areErased(keyPath: string): boolean {
  return existsSync(`${keyPath}${RETIRED_SUFFIX}`) && !(existsSync(keyPath) && statSync(keyPath).size > 0);
}
