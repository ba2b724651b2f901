/**
 * Creates a directory with all its files or none, even if interrupted, and never overwrites a file. An existing
 * empty directory, such as a container's volume, is filled in place.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { inScratchFolder, isScratchName } from "./scratch-folder.ts";

/** A new file system may contain this directory, and still counts as empty. */
const FROM_THE_START = "lost+found";

export function isFree(path: string): boolean {
  if (!existsSync(path)) return true;
  return (
    statSync(path).isDirectory() && readdirSync(path).every((name) => name === FROM_THE_START || isScratchName(name))
  );
}

/** `write` fills a staging folder, which becomes `directory`. @throws QuorateError DIRECTORY_EXISTS */
export async function writeDirectory<T>(directory: string, write: (staging: string) => Promise<T>): Promise<T> {
  const target = resolve(directory);
  refuseTaken(target);
  const parent = existsSync(target) ? target : dirname(target);
  mkdirSync(parent, { recursive: true });
  return await inScratchFolder(parent, async (staging) => {
    const written = await write(staging);
    if (parent === target) {
      for (const name of readdirSync(staging)) renameSync(join(staging, name), join(target, name));
      rmdirSync(staging);
    } else {
      // Another process may have created it meanwhile.
      refuseTaken(target);
      renameSync(staging, target);
    }
    return written;
  });
}

export function refuseTaken(target: string): void {
  if (isFree(target)) return;
  const todo = "choose another directory with --dir, or remove it if nothing in it is needed";
  throw new QuorateError("DIRECTORY_EXISTS", `${target} already exists; ${todo}`, { directory: target });
}
