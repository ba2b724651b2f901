/** Tests or takes a store's lock, without opening the store or changing its data. */

import { existsSync, linkSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { Level } from "level";

/**
 * Opens an empty database whose lock file is a link to the store's: LevelDB locks the file, not its name. The
 * store must not be open in this process, or it would lose its lock.
 */
export async function isLocked(dataDir: string, store: string): Promise<boolean> {
  return (existsSync(dataDir) && lockedHere.has(realpathSync(dataDir))) || isLockedElsewhere(dataDir, store);
}

async function isLockedElsewhere(dataDir: string, store: string): Promise<boolean> {
  if (!existsSync(join(dataDir, store, "LOCK"))) return false;
  const release = await lockClosed(dataDir, store);
  await release?.();
  return release === null;
}

/**
 * Takes a store's lock without opening the store. Returns the function that releases it, or null if another process
 * has it. Only for a store that this process does not have open, because the probe would drop its lock.
 */
export async function lockClosed(dataDir: string, store: string): Promise<(() => Promise<void>) | null> {
  // Not `mkdtempDisposableSync`: `startTestCluster` also runs under Bun, which may lack it.
  const probe = mkdtempSync(join(dataDir, ".lock-probe-"));
  let level: Level | undefined;
  const release = async (): Promise<void> => {
    try {
      await level?.close();
    } finally {
      rmSync(probe, { recursive: true, force: true });
    }
  };
  try {
    linkTo(resolve(dataDir, store, "LOCK"), join(probe, "LOCK"));
    level = new Level(probe);
    await level.open();
    return release;
  } catch (error) {
    await release();
    const cause = (error as Error).cause ?? error;
    if ((cause as { code?: unknown }).code === "LEVEL_LOCKED") return null;
    throw error;
  }
}

/** A hard link cannot reach a store on another file system. On Windows, a symbolic link needs a privilege. */
function linkTo(target: string, path: string): void {
  try {
    symlinkSync(target, path);
  } catch {
    linkSync(target, path);
  }
}

const KEY: unique symbol = Symbol.for("quorate.lockedDirectories");
/** Shared by all copies of this module in one thread. */
const shared = globalThis as { [KEY]?: Set<string> };
shared[KEY] ??= new Set();

/**
 * The journals that this process has open. A POSIX lock belongs to the process, and ends when it closes any descriptor
 * of the file. So LevelDB must never be asked to open a store twice: it would refuse, and drop the lock of the first.
 */
const lockedHere: Set<string> = shared[KEY];

/** Returns the function that releases the directory, or null if this process has locked it already. */
export function lockHere(dataDir: string): (() => void) | null {
  const path = realpathSync(dataDir);
  if (lockedHere.has(path)) return null;
  lockedHere.add(path);
  let isHeld = true;
  return () => {
    if (isHeld) lockedHere.delete(path);
    isHeld = false;
  };
}
