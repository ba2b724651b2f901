/**
 * Syncs files to disk. `fsync` gets the descriptor, because the file handles of Yarn's Plug'n'Play have no method
 * `sync`. For Node only.
 */
import { fsync } from "node:fs";
import { type FileHandle, open, stat } from "node:fs/promises";
import { promisify } from "node:util";

const synced = promisify(fsync);

export function syncFile({ fd }: FileHandle): Promise<void> {
  return synced(fd);
}

/** Windows syncs only what is open for writing, so it cannot sync a directory. */
export async function syncPath(path: string): Promise<void> {
  const isWindows = process.platform === "win32";
  if (isWindows && (await stat(path)).isDirectory()) return;
  const file = await open(path, isWindows ? "r+" : "r");
  try {
    await syncFile(file);
  } finally {
    await file.close();
  }
}
