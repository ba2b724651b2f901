/**
 * Creates a directory with all its files, or creates nothing. Existing files are never overwritten. After a failure or a signal, no files
 * are left. If the directory exists and is empty, for example a volume of a container, the files are created in it.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmdirSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { inScratchFolder } from "./scratch-folder.ts";

/** A new file system may already contain this folder. A directory with only this folder counts as empty. */
const FROM_THE_START = "lost+found";

/** Returns true if the path does not exist or is an empty directory. */
export function isFree(path: string): boolean {
  if (!existsSync(path)) return true;
  return statSync(path).isDirectory() && readdirSync(path).every((name) => name === FROM_THE_START);
}

/** Lets `write` fill a temporary directory, which then becomes `directory`. @throws QuorateError DIRECTORY_EXISTS; what `write` throws */
export async function writeDirectory<T>(directory: string, write: (staging: string) => Promise<T>): Promise<T> {
  const target = resolve(directory);
  refuseTaken(target);
  const parent = existsSync(target) ? target : dirname(target);
  mkdirSync(parent, { recursive: true });
  return await inScratchFolder(parent, `.${basename(target)}-`, async (staging) => {
    const written = await write(staging);
    if (parent === target) {
      for (const name of readdirSync(staging)) renameSync(join(staging, name), join(target, name));
      rmdirSync(staging);
    } else {
      // Another process may have created the directory while `write` was running, so this function checks again that the directory is free.
      refuseTaken(target);
      renameSync(staging, target);
    }
    return written;
  });
}

function refuseTaken(target: string): void {
  if (isFree(target)) return;
  const todo = "name another with --dir, or remove it if nothing in it is needed";
  throw new QuorateError("DIRECTORY_EXISTS", `${target} exists already; ${todo}`, { directory: target });
}
