/** Where a snapshot goes. Every destination gets only a complete snapshot, and a pipe or device is never replaced. */
import { createReadStream, createWriteStream, realpathSync, type Stats, statSync } from "node:fs";
import { rename } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { FEW_INODES, lacksInodes } from "../../platform/disk-space.ts";
import { readLimited } from "../../platform/read-limited.ts";
import { decode } from "../../protocol/base/codec.ts";
import { isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { decodeMessage, imageHeaderSchema } from "../../protocol/ordering/messages.ts";
import { SNAPSHOT_MAGIC, SnapshotReader } from "../../server/snapshot/file.ts";
import { inScratchFolder } from "../local/scratch-folder.ts";
import { inTmpdir } from "../local/scratch-space.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";

export type Destination =
  /** Symbolic links in `path` are resolved. */
  | { readonly type: "file"; readonly path: string }
  | { readonly type: "pipe"; readonly path: string }
  | { readonly type: "stdout" };

/** Open descriptors are written in place, not replaced. */
const SYSTEM_FOLDERS = /^\/(?:dev\/(?:fd\/|std)|proc\/\w+\/fd\/)/;

/** Checked before the snapshot is fetched, which may take long. @throws CommandExit (usage) */
export function destinationAt(path: string, { stdout }: Pick<Io, "stdout">): Destination {
  if (path === "-" || resolve(path) === "/dev/stdout") {
    if (stdout.isTTY) throw usageError("a snapshot cannot be written to a terminal; specify a file, or use a pipe");
    return { type: "stdout" };
  }
  // The suffix keeps `resolve` from dropping a trailing slash, as in `backups/`.
  const folder = dirname(resolve(`${path}.new`));
  if (!statOf(folder)?.isDirectory()) {
    throw usageError(`the directory ${folder} does not exist; create it first, or specify a file in another directory`);
  }
  const stat = statOf(path);
  if (!stat) return { type: "file", path };
  if (stat.isDirectory()) {
    throw usageError(`${path} is a directory; specify a file in it, like ${join(path, "backup.qsnap")}`);
  }
  if (stat.isSocket()) throw usageError(`${path} is a socket; specify a file or a pipe, or - for stdout`);
  if (!stat.isFile() || SYSTEM_FOLDERS.test(resolve(path))) return { type: "pipe", path };
  return { type: "file", path: realpathSync(path) };
}

/** Enough for the beginning of the cluster file, which is a snapshot's first record. */
const HEAD_BYTES = 4_096;

/** Only an empty file or a snapshot of the same cluster may be replaced. @throws CommandExit (usage) */
export function refuseOtherFile(to: Destination, clusterId: string): void {
  if (to.type === "stdout") return;
  const stat = statOf(to.path);
  if (!stat?.isFile() || stat.size === 0) return;
  const head = readLimited(to.path, HEAD_BYTES).toString("latin1");
  const isSnapshot = head.startsWith(SNAPSHOT_MAGIC);
  const [, owner = clusterId] = /"clusterId": *"(\w+)"/.exec(head) ?? [];
  if (isSnapshot && owner === clusterId) return;
  const what = isSnapshot ? "is a snapshot of another cluster" : "is not a snapshot";
  throw usageError(`${to.path} ${what}, so it will not be overwritten; choose another file, or delete it first`);
}

/** The destination may be the last backup from before writes were lost. @throws CommandExit (refused) */
export async function refuseOlderState(to: Destination, instance: number): Promise<void> {
  if (to.type !== "file" || !statOf(to.path)?.size) return;
  const held = await lastInstanceIn(to.path);
  if (held <= instance) return;
  const why = `${to.path} has a newer state (instance ${held}) than the cluster can prove (${instance})`;
  throw new CommandExit(EXIT.REFUSED, `${why}, so it will not be overwritten; keep it, and choose another file`);
}

/** The end of the file's log, or else its checkpoint. A damaged file counts as far as it can be read. */
async function lastInstanceIn(path: string): Promise<number> {
  let last = 0;
  let reader: SnapshotReader | undefined;
  try {
    reader = await SnapshotReader.open(path);
    for await (const { kind, bytes } of reader.reread()) {
      if (kind === "header") last = decode(imageHeaderSchema, bytes).instance;
      const log = kind === "history" ? decodeMessage(bytes) : null;
      if (log && !isRejection(log) && log.type === "HISTORY") last += log.batches.length;
    }
    return last;
  } catch {
    return last;
  } finally {
    await reader?.close();
  }
}

function statOf(path: string): Stats | undefined {
  return statSync(resolve(path), { throwIfNoEntry: false });
}

/** `save` writes a temporary file, which is then moved or copied to the destination. */
export async function deliver<T>(io: Io, to: Destination, save: (file: string) => Promise<T>): Promise<T> {
  const saveIn = async (folder: string, commit?: () => void): Promise<T> => {
    const file = join(folder, "snapshot");
    const saved = await save(file);
    commit?.();
    if (to.type === "file") await rename(file, to.path);
    else if (to.type === "pipe") await pipeline(createReadStream(file), createWriteStream(to.path));
    else for await (const chunk of createReadStream(file)) await writeOut(io, chunk as Uint8Array);
    return saved;
  };
  if (to.type !== "file") return await inTmpdir(saveIn);
  const folder = dirname(resolve(to.path));
  try {
    return await inScratchFolder(folder, saveIn);
  } catch (error) {
    throw withFullDiskNamed(error, folder);
  }
}

/** Says that the local disk is full, and not a replica's. The code stays, because the exit code follows from it. */
function withFullDiskNamed(error: unknown, folder: string): unknown {
  const { code, syscall } = (error ?? {}) as NodeJS.ErrnoException;
  const note = lacksInodes(folder) ? ` (${FEW_INODES})` : "";
  const todo = "free some space, or specify a file on another disk";
  if (error instanceof QuorateError && error.detail.store === "scratch") {
    return new QuorateError(error.code, `${error.message}${note}; ${todo}`, error.detail, error);
  }
  if (code !== "ENOSPC" && code !== "EDQUOT") return error;
  const why = code === "EDQUOT" ? `the disk quota for ${folder} is exceeded` : `the disk that holds ${folder} is full`;
  const needs = "saving and verifying a snapshot needs twice its size";
  const message = `${why}${note}, so no snapshot was written; ${needs}; ${todo} [${code}]`;
  return Object.assign(new Error(message, { cause: error }), { code, syscall });
}
