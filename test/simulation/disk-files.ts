/**
 * The value files of one store on a simulated disk. A crash takes every file whose name was not synced, and the bytes
 * of the others that were not synced.
 */
import { dirname, join } from "node:path";
import { QuorateError } from "../../protocol/base/errors.ts";
import { failed } from "../../storage/base/byte-store.ts";
import type { ReadableFile, ValueSystem, WritableFile } from "../../storage/leveldb/value-system.ts";

/** Where each store believes that it lies. */
export const STORE_PATH = "store";
/** So small that a few large values fill a file, and files are rewritten. */
export const FILE_BYTES = 40 * 1024;

interface File {
  /** Replaced and never changed, so that a copy may share them. */
  bytes: Uint8Array;
  syncedBytes: number;
  nameSynced: boolean;
}

export interface FileDevice {
  /** False once the process that opened the store has crashed. */
  alive(): boolean;
  full(): boolean;
  /** A write of the disk, which may fail or be overtaken by a crash. */
  write(reach: () => void): Promise<void>;
}

export class DiskFiles {
  #files = new Map<string, File>();

  /** What a crash would leave. */
  durable(): DiskFiles {
    const left = new DiskFiles();
    for (const [path, { bytes, syncedBytes, nameSynced }] of this.#files) {
      if (nameSynced) left.#files.set(path, { bytes: bytes.subarray(0, syncedBytes), syncedBytes, nameSynced });
    }
    return left;
  }

  get bytes(): number {
    return [...this.#files.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  flipByte(name: string, at: number, mask: number): void {
    const file = this.#files.get(join(STORE_PATH, name));
    if (!file || at >= file.bytes.length) return;
    file.bytes = new Uint8Array(file.bytes);
    file.bytes[at] = (file.bytes[at] as number) ^ mask;
  }

  system(device: FileDevice): ValueSystem {
    const files = this.#files;
    /** Of a crashed replica nothing reaches the disk any more, and it hears nothing. */
    const act = async <T>(work: () => T): Promise<T> => (device.alive() ? work() : new Promise<T>(() => {}));
    const found = (path: string): File => {
      const file = files.get(path);
      if (!file) throw Object.assign(new Error(`no file ${path}`), { code: "ENOENT" });
      return file;
    };
    const within = (directory: string): string[] => [...files.keys()].filter((path) => dirname(path) === directory);
    return {
      names: (directory) => act(() => within(directory).map((path) => path.slice(directory.length + 1))),
      size: (path) => act(() => found(path).bytes.length),
      exists: (path) => act(() => files.has(path)),
      // Asked only about a file of LevelDB.
      existsSync: () => true,
      open: (path) => readable(found(path)),
      create: (path) =>
        act(() => {
          if (files.has(path)) throw new Error(`${path} exists`);
          files.set(path, { bytes: new Uint8Array(), syncedBytes: 0, nameSynced: false });
          return writable(found(path), device);
        }),
      makeDirectory: async () => {},
      syncDirectory: (directory) => {
        const named = within(directory).map(found);
        return device.write(() => {
          for (const file of named) file.nameSynced = true;
        });
      },
      link: (from, to) => act(() => void files.set(to, { ...found(from), nameSynced: false })),
      remove: (path) =>
        act(() => {
          for (const gone of [path, ...within(path)]) files.delete(gone);
        }),
      freeBytes: async () => (device.full() ? 0 : Number.MAX_SAFE_INTEGER),
      isUnreadable: () => false,
      systemError: ({ store, what }, cause) => (cause instanceof QuorateError ? cause : failed(store, what, cause)),
    };
  }
}

function readable(file: File): ReadableFile {
  const readSync = (into: Uint8Array, position: number): number => {
    const part = file.bytes.subarray(position, position + into.length);
    into.set(part);
    return part.length;
  };
  return { readSync, read: async (into, position) => readSync(into, position), close: () => {} };
}

function writable(file: File, device: FileDevice): WritableFile {
  return {
    async writev(parts, position) {
      if (position !== file.bytes.length) throw new Error("a value file is written elsewhere than at its end");
      file.bytes = Buffer.concat([file.bytes, ...parts]);
      return { bytesWritten: file.bytes.length - position };
    },
    sync() {
      const { length } = file.bytes;
      return device.write(() => {
        file.syncedBytes = length;
      });
    },
    close: async () => {},
  };
}
