/**
 * Copies the stores of a stopped replica for read-only tools, because opening a store modifies it. The original may be
 * on a read-only file system.
 */
import { constants } from "node:fs";
import { chmod, copyFile, link, mkdir, readdir, stat, symlink } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { Level } from "level";
import { QuorateError } from "../../protocol/base/errors.ts";
import { exists } from "../base/files.ts";
import type { StoreDirectory } from "./directory.ts";

/** `staging` and `removed` may hold an installation that a crash interrupted. */
const STORE_DIRECTORIES: readonly StoreDirectory[] = ["journal", "state", "staging", "removed"];
const LOCK = "LOCK";

/**
 * `to` must be an empty directory. Returns false if there is no store.
 * @throws QuorateError STORAGE_LOCKED; system errors
 */
export async function copyStores({ from, to }: { readonly from: string; readonly to: string }): Promise<boolean> {
  const lock = await holdLock(from, join(to, "lock"));
  try {
    const files = await filesIn(from);
    for (const name of files.keys()) {
      const copy = join(to, name);
      await mkdir(dirname(copy), { recursive: true, mode: 0o700 });
      await copyFile(join(from, name), copy, constants.COPYFILE_FICLONE);
      await chmod(copy, 0o600);
    }
    if (String([...files]) !== String([...(await filesIn(from))])) throw running(from);
    return files.size > 0;
  } finally {
    await lock?.close();
  }
}

/**
 * Takes the journal's lock, through an empty database whose lock file links to it, so that no server can start
 * meanwhile. Null if this user cannot lock it; a running server is then detected only by file changes.
 */
async function holdLock(directory: string, probe: string): Promise<Level | null> {
  const lock = resolve(directory, "journal", LOCK);
  if (!(await exists(lock))) return null;
  await mkdir(probe);
  try {
    // On Windows, symbolic links need a privilege.
    await symlink(lock, join(probe, LOCK)).catch(() => link(lock, join(probe, LOCK)));
    const level = new Level(probe);
    await level.open();
    return level;
  } catch (error) {
    if ((error as { cause?: { code?: unknown } }).cause?.code === "LEVEL_LOCKED") throw running(directory);
    return null;
  }
}

/** Size and modification time, by relative path. A store's subdirectories hold only copies for checkpoints. */
async function filesIn(directory: string): Promise<Map<string, string>> {
  const files = new Map<string, string>();
  for (const place of STORE_DIRECTORIES) {
    if (!(await exists(join(directory, place)))) continue;
    for (const name of (await readdir(join(directory, place))).sort()) {
      const found = await stat(join(directory, place, name));
      // Skip the lock file: opening and closing it would release the lock.
      if (found.isFile() && name !== LOCK) files.set(join(place, name), `${found.size} ${found.mtimeMs}`);
    }
  }
  return files;
}

function running(directory: string): QuorateError {
  return new QuorateError(
    "STORAGE_LOCKED",
    `a running server is using ${directory}; stop it first, then run this again`,
  );
}
