/** Finds out whether a server has a store open, without opening or changing the store. */
import { existsSync, linkSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Level } from "level";

/**
 * Returns true if another process has the store open. To test this, it creates an empty database whose lock file is a hard link to the lock
 * file of the store. LevelDB locks the file, not its name. So the empty database can be opened only if no process has locked the store. Do
 * not call this for a store that this process has open, because the store would lose its lock.
 */
export async function isLocked(dataDir: string, store: string): Promise<boolean> {
  const lock = join(dataDir, store, "LOCK");
  if (!existsSync(lock)) return false;
  const probe = mkdtempSync(join(dataDir, ".lock-probe-"));
  try {
    linkSync(lock, join(probe, "LOCK"));
    const level = new Level(probe);
    try {
      await level.open();
      return false;
    } catch (error) {
      const cause = (error as Error).cause ?? error;
      if ((cause as { code?: unknown }).code === "LEVEL_LOCKED") return true;
      throw error;
    } finally {
      await level.close();
    }
  } finally {
    rmSync(probe, { recursive: true, force: true });
  }
}
