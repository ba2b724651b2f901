/**
 * Refuses key files that other users can read, regardless of their directory's mode. Two exceptions support containers
 * and service managers: a root-owned file that only its group can read, and a read-only file on a memory file system (a
 * mounted secret). For Node only.
 */
import { accessSync, constants, type Stats, statfsSync, statSync } from "node:fs";
import { QuorateError } from "../protocol/base/errors.ts";
import { shellPath } from "../protocol/config/shell-words.ts";

const ROOT = 0;
const OTHERS = 0o077;
const GROUP_READS = 0o040;
/** tmpfs and ramfs, as `statfs` reports them. */
const MEMORY_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);

/** @throws QuorateError KEY_FILE_PERMISSIONS with the command that corrects the mode; a system error from `stat` */
export function refuseReadable(file: string): void {
  const stat = statSync(file);
  // This check precedes `getuid`, which needs an extra permission in Deno. Reading a directory fails anyway.
  if ((stat.mode & OTHERS) === 0 || stat.isDirectory()) return;
  const uid = process.getuid?.();
  // On systems without user ids, the mode does not say who can read the file.
  if (uid === undefined || isPrivate(stat, uid) || isMountedSecret(file)) return;
  const mode = (stat.mode & 0o777).toString(8).padStart(3, "0");
  const path = shellPath(file);
  const fix =
    stat.uid === uid || uid === ROOT ? `chmod 600 ${path}` : `sudo chown ${uid} ${path} && sudo chmod 600 ${path}`;
  const why = `the key file ${file} has mode ${mode}, so others could read the key; run: ${fix}`;
  throw new QuorateError("KEY_FILE_PERMISSIONS", why, { file, mode: stat.mode & 0o777, fix });
}

export function isPrivate({ mode, uid: owner }: Pick<Stats, "mode" | "uid">, uid: number): boolean {
  const open = mode & OTHERS;
  return open === 0 || (open === GROUP_READS && owner === ROOT && uid !== ROOT);
}

function isMountedSecret(file: string): boolean {
  if (!MEMORY_FILE_SYSTEMS.has(statfsSync(file).type)) return false;
  try {
    accessSync(file, constants.W_OK);
    return false;
  } catch {
    return true;
  }
}
