/** Opens a snapshot. It is read several times, so one from a pipe is first copied into a temporary file. */
import { createReadStream, createWriteStream } from "node:fs";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { requireMagic, SNAPSHOT_MAGIC } from "../../server/snapshot/file.ts";
import { isPipe, isStdin } from "../input/piped-files.ts";
import { inTmpdir } from "../local/scratch-space.ts";
import { usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";

/** `use` gets the path of a regular file. @throws CommandExit (usage); QuorateError SNAPSHOT_INVALID */
export async function withSnapshotFile<T>(io: Io, name: string, use: (path: string) => Promise<T>): Promise<T> {
  if (!isPipe(name)) return await use(name);
  if (isStdin(name) && io.stdin.isTTY)
    throw usageError("a snapshot cannot be read from a terminal; specify a file, or use a pipe");
  return await withCopy(isStdin(name) ? io.stdin : createReadStream(name), use);
}

/** @throws CommandExit (usage); QuorateError SNAPSHOT_INVALID, STORAGE_FAILED */
export function withCopy<T>(pipe: AsyncIterable<Uint8Array | string>, use: (path: string) => Promise<T>): Promise<T> {
  return inTmpdir(async (folder, commit) => {
    const path = join(folder, "snapshot");
    await pipeline(pipe, checked, createWriteStream(path));
    commit();
    return await use(path);
  });
}

/** Rejects input that is not a snapshot before it fills the disk. */
async function* checked(pieces: AsyncIterable<Uint8Array | string>): AsyncGenerator<Uint8Array | string> {
  let head: Buffer = Buffer.alloc(0);
  for await (const piece of pieces) {
    if (head.length < SNAPSHOT_MAGIC.length) {
      head = Buffer.concat([head, Buffer.from(piece)]);
      if (head.length >= SNAPSHOT_MAGIC.length) requireMagic(head);
    }
    yield piece;
  }
  if (head.length === 0) throw usageError("the pipe is empty; check whether the previous command failed");
}
