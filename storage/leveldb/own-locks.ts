/**
 * The journals that this process has open. A POSIX lock belongs to the process, and ends when it closes any descriptor
 * of the file. So LevelDB must never be asked to open a store twice: it would refuse, and drop the lock of the first.
 */
import { realpathSync } from "node:fs";

const KEY: unique symbol = Symbol.for("quorate.lockedDirectories");
/** Shared by all copies of this module in one thread. */
const shared = globalThis as { [KEY]?: Set<string> };

function locked(): Set<string> {
  shared[KEY] ??= new Set();
  return shared[KEY];
}

export function isLockedHere(dataDir: string): boolean {
  return locked().has(realpathSync(dataDir));
}

/** Returns the function that releases the directory, or null if this process has locked it already. */
export function lockHere(dataDir: string): (() => void) | null {
  const path = realpathSync(dataDir);
  if (locked().has(path)) return null;
  locked().add(path);
  let isHeld = true;
  return () => {
    if (isHeld) locked().delete(path);
    isHeld = false;
  };
}
