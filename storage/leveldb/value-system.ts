/**
 * What value files need from the operating system. The simulator has its own file system, which loses unsynced data.
 */

import { closeSync, existsSync, openSync, read, readSync } from "node:fs";
import { mkdir, open, readdir, rm, stat } from "node:fs/promises";
import { promisify } from "node:util";
import { diskSpace, usableBytes } from "../../platform/disk-space.ts";
import { syncFile, syncPath } from "../../platform/sync.ts";
import { exists } from "../base/files.ts";
import { isUnreadable, systemError } from "./errors.ts";
import { linkOrCopy } from "./table-copy.ts";

/** A read may return fewer bytes than `into` has room for. It returns 0 at the end of the file. */
export interface ReadableFile {
  readSync(into: Uint8Array, position: number): number;
  read(into: Uint8Array, position: number): Promise<number>;
  close(): void;
}

export interface WritableFile {
  writev(parts: Uint8Array[], position: number): Promise<{ readonly bytesWritten: number }>;
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** Errors have the codes of Node's file system. */
export interface ValueSystem {
  names(directory: string): Promise<readonly string[]>;
  size(path: string): Promise<number>;
  exists(path: string): Promise<boolean>;
  existsSync(path: string): boolean;
  open(path: string): ReadableFile;
  /** Fails if the file exists. */
  create(path: string): Promise<WritableFile>;
  makeDirectory(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  link(from: string, to: string): Promise<void>;
  /** Removes a file or a whole directory, if it exists. */
  remove(path: string): Promise<void>;
  freeBytes(directory: string): Promise<number>;
  /** These two functions write to the disk to diagnose an error. */
  readonly isUnreadable: typeof isUnreadable;
  readonly systemError: typeof systemError;
}

const readAt = promisify(read);

export const NODE_SYSTEM: ValueSystem = {
  names: (directory) => readdir(directory),
  size: async (path) => (await stat(path)).size,
  exists,
  existsSync,
  open(path) {
    const fd = openSync(path, "r");
    return {
      readSync: (into, position) => readSync(fd, into, 0, into.length, position),
      read: async (into, position) => (await readAt(fd, into, 0, into.length, position)).bytesRead,
      close: () => closeSync(fd),
    };
  },
  async create(path) {
    const handle = await open(path, "wx", 0o600);
    return {
      writev: (parts, position) => handle.writev(parts, position),
      sync: () => syncFile(handle),
      close: () => handle.close(),
    };
  },
  makeDirectory: async (path) => void (await mkdir(path, { recursive: true, mode: 0o700 })),
  syncDirectory: (path) => syncPath(path),
  link: linkOrCopy,
  remove: (path) => rm(path, { recursive: true, force: true }),
  async freeBytes(directory) {
    const space = await diskSpace(directory);
    return space.blocks === 0 ? Number.POSITIVE_INFINITY : usableBytes(space);
  },
  isUnreadable,
  systemError,
};
