/**
 * The destination of a snapshot. A file is created or replaced only when the snapshot is complete. A pipe, a device or stdout also gets
 * only a complete snapshot, and is never replaced by a file.
 */
import { createReadStream, createWriteStream, realpathSync, type Stats, statSync } from "node:fs";
import { rename } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { inScratchFolder } from "../local/scratch-folder.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";

export type Destination =
  /** The path of the file to write. If the user gives a symbolic link, this is the path of the file to which the link leads. */
  | { readonly type: "file"; readonly path: string }
  | { readonly type: "pipe"; readonly path: string }
  | { readonly type: "stdout" };

/**
 * These folders contain devices, and files that other processes have open. The snapshot is copied into such a file and never replaces it.
 */
const SYSTEM_FOLDERS = /^\/(?:dev|proc)\//;

/** Checks the destination. This happens before the snapshot is fetched, because the snapshot may be large. @throws CommandExit (usage) */
export function destinationAt(path: string, { stdout }: Pick<Io, "stdout">): Destination {
  if (path === "-" || resolve(path) === "/dev/stdout") {
    if (stdout.isTTY) throw usageError("a snapshot cannot be written to a terminal; name a file, or use a pipe");
    return { type: "stdout" };
  }
  // If the path ends with a slash, as in `backups/`, it names a folder, which must exist. `resolve` alone would remove the slash and look
  // only for the folder above `backups`, so `.new` is added first.
  const folder = dirname(resolve(`${path}.new`));
  if (!statOf(folder)?.isDirectory()) {
    throw usageError(`there is no folder ${folder}; create it first, or name a file in another folder`);
  }
  const stat = statOf(path);
  if (!stat) return { type: "file", path };
  if (stat.isDirectory()) {
    throw usageError(`${path} is a directory; name a file in it, like ${join(path, "backup.qsnap")}`);
  }
  if (stat.isSocket()) throw usageError(`${path} is a socket; name a file or a pipe, or - for stdout`);
  if (!stat.isFile() || SYSTEM_FOLDERS.test(resolve(path))) return { type: "pipe", path };
  return { type: "file", path: realpathSync(path) };
}

function statOf(path: string): Stats | undefined {
  return statSync(resolve(path), { throwIfNoEntry: false });
}

/**
 * Lets `save` write the complete snapshot into a temporary file, then moves or copies it to its destination. If the process is stopped
 * before that, no file is left.
 */
export async function deliver<T>(io: Io, to: Destination, save: (file: string) => Promise<T>): Promise<T> {
  const beside = to.type === "file" ? dirname(resolve(to.path)) : tmpdir();
  return await inScratchFolder(beside, ".quorate-snapshot-", async (folder) => {
    const file = join(folder, "snapshot");
    const saved = await save(file);
    if (to.type === "file") await rename(file, to.path);
    else if (to.type === "pipe") await pipeline(createReadStream(file), createWriteStream(to.path));
    else for await (const chunk of createReadStream(file)) await writeOut(io, chunk as Uint8Array);
    return saved;
  });
}
