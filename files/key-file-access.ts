/**
 * Refuses key files that other users could read. Only the mode of the file matters, not the mode of its folder: nobody else can read a file
 * of mode 600. Two other kinds of files are also accepted, because containers and service managers create them. One is a file of root that
 * the group of this process may read. The other is a file on a memory file system, if this process cannot write the file. Secret stores
 * mount their files in this way. For Node only.
 */
import { accessSync, constants, type Stats, statfsSync, statSync } from "node:fs";
import { QuorateError } from "../protocol/base/errors.ts";
import { shellPath } from "../protocol/config/shell-words.ts";

const ROOT = 0;
const OTHERS = 0o077;
const GROUP_READS = 0o040;
/** The numbers with which `statfs` identifies the memory file systems tmpfs and ramfs. */
const MEMORY_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);

/**
 * Throws an error if other users could read the file.
 * @throws QuorateError KEY_FILE_PERMISSIONS with the command that corrects the mode; a system error if the mode cannot be read
 */
export function refuseReadable(file: string): void {
  const stat = statSync(file);
  // Deno tells the user id only with a further right, which most files do not need. Reading a folder fails by itself.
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

/**
 * Returns true if only the owner can use the file. If root owns the file and this process does not run as root, the group of the file may
 * also read it. `uid` is the user of this process.
 */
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
