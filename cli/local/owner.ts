/** Gives files that root writes into a replica's folder to the folder's owner, so that the replica can read them. */
import { chownSync, statSync } from "node:fs";

export function giveToOwnerOf(folder: string, paths: readonly string[]): void {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = statSync(folder);
  for (const path of paths) chownSync(path, uid, gid);
}
