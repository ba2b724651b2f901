/**
 * The value files of one store (docs/internals/formats.md, "Value files"): append-only, with nothing but values.
 * `SplitStore` knows which are in use.
 */
import { join } from "node:path";
import type { QuorateError } from "../../protocol/base/errors.ts";
import { damaged, type FileValue, failed, type StoreName } from "../base/byte-store.ts";
import { isMissing, textOf } from "../base/files.ts";
import type { ReadableFile, ValueSystem, WritableFile } from "./value-system.ts";

const NAME = /^(\d{6,15})\.values$/;
/** The free space required for a non-urgent rewrite, because a checkpoint may keep the old file on disk. */
const REWRITE_SPACE_BYTES = 128 * 1024 * 1024;

export interface ValueDirectory {
  readonly store: StoreName;
  readonly path: string;
  readonly system: ValueSystem;
}

export interface Pointer {
  readonly file: number;
  readonly offset: number;
  readonly length: number;
}

export function valueFileName(file: number): string {
  return `${String(file).padStart(6, "0")}.values`;
}

/** Reads values from value files. It keeps no file open between reads, so the number of files is unlimited. */
export class ValueReader {
  readonly #directory: ValueDirectory;
  readonly #closed: () => boolean;

  /** Once `closed` returns true, a missing file is an ordinary failure, not damage. */
  constructor(directory: ValueDirectory, closed: () => boolean) {
    this.#directory = directory;
    this.#closed = closed;
  }

  /** @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED */
  readSync({ file, offset, length }: Pointer): Buffer {
    const value = Buffer.allocUnsafeSlow(length);
    const opened = this.#open(file);
    try {
      for (let at = 0; at < length;) at += advance(opened.readSync(value.subarray(at), offset + at));
      return value;
    } catch (cause) {
      throw this.#error(file, cause);
    } finally {
      opened.close();
    }
  }

  /** Reads concurrently. @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED */
  async read(pointers: readonly Pointer[]): Promise<Buffer[]> {
    const files = new Map<number, ReadableFile>();
    const values = pointers.map(async (pointer) => {
      const opened = files.getOrInsertComputed(pointer.file, () => this.#open(pointer.file));
      return this.#readFrom(opened, pointer);
    });
    // Even after a failure, a file is closed only when no read uses it.
    await Promise.allSettled(values);
    for (const opened of files.values()) opened.close();
    return Promise.all(values);
  }

  async #readFrom(opened: ReadableFile, { file, offset, length }: Pointer): Promise<Buffer> {
    const value = Buffer.allocUnsafeSlow(length);
    try {
      for (let at = 0; at < length;) at += advance(await opened.read(value.subarray(at), offset + at));
      return value;
    } catch (cause) {
      throw this.#error(file, cause);
    }
  }

  #open(file: number): ReadableFile {
    const { store, path, system } = this.#directory;
    if (this.#closed()) throw failed(store, "is closed");
    try {
      return system.open(join(path, valueFileName(file)));
    } catch (cause) {
      throw this.#error(file, cause);
    }
  }

  #error(file: number, cause: unknown): QuorateError {
    const { store, path, system } = this.#directory;
    const what = `its file ${valueFileName(file)}`;
    if (isMissing(cause)) return damaged(store, `${what} is missing`, {}, cause);
    if (cause instanceof EndOfFile) return damaged(store, `${what} is too short`);
    if (system.isUnreadable(cause, path)) return damaged(store, `${what} cannot be read`, {}, cause);
    return failed(store, `could not be read (${textOf(cause)})`, cause);
  }
}

class EndOfFile extends Error {}

function advance(bytesRead: number): number {
  if (bytesRead === 0) throw new EndOfFile();
  return bytesRead;
}

export class ValueFiles {
  readonly #store: StoreName;
  readonly #path: string;
  readonly #system: ValueSystem;
  readonly #fileBytes: number;
  readonly #sizes: Map<number, number>;
  #newest = 0;
  /** The file that is appended to. Files from an earlier open are never appended to. */
  #handle: WritableFile | null = null;
  #removed: Promise<void> = Promise.resolve();

  private constructor({ store, path, system }: ValueDirectory, fileBytes: number, sizes: Map<number, number>) {
    this.#system = system;
    this.#store = store;
    this.#path = path;
    this.#fileBytes = fileBytes;
    this.#sizes = sizes;
    for (const file of sizes.keys()) this.#newest = Math.max(this.#newest, file);
  }

  /** A file is full once it reaches `fileBytes`. */
  static async open(directory: ValueDirectory, fileBytes: number): Promise<ValueFiles> {
    const { store, path, system } = directory;
    const sizes = new Map<number, number>();
    try {
      for (const name of await system.names(path)) {
        const file = NAME.exec(name)?.[1];
        if (file) sizes.set(Number(file), await system.size(join(path, name)));
      }
    } catch (cause) {
      throw failed(store, "could not be inspected", cause);
    }
    return new ValueFiles(directory, fileBytes, sizes);
  }

  get sizes(): ReadonlyMap<number, number> {
    return this.#sizes;
  }

  get growing(): number | null {
    return this.#handle ? this.#newest : null;
  }

  /**
   * Resolves when the values and the names of their files are on disk.
   * @throws QuorateError STORAGE_FULL, STORAGE_FAILED, STORAGE_DAMAGED if the directory is gone
   */
  async append(values: readonly FileValue[]): Promise<Pointer[]> {
    const pointers: Pointer[] = [];
    try {
      while (pointers.length < values.length) {
        const handle = this.#handle ?? (await this.#begin());
        const file = this.#newest;
        const begin = this.#sizes.get(file) ?? 0;
        const parts: Uint8Array[] = [];
        let end = begin;
        for (const value of values.slice(pointers.length)) {
          const length = value.head.length + value.body.length;
          pointers.push({ file, offset: end, length });
          parts.push(value.head, value.body);
          end += length;
          if (end >= this.#fileBytes) break;
        }
        this.#sizes.set(file, end);
        await writeAll(handle, parts, { begin, end });
        await handle.sync();
        if (end >= this.#fileBytes) await this.end();
      }
      return pointers;
    } catch (cause) {
      await this.end().catch(() => undefined);
      throw this.#error("could not be written", cause);
    }
  }

  /**
   * Whether there is space for a rewrite; pass `movedBytes` if the old file is freed immediately. True if the free
   * space is unknown.
   */
  async hasSpace(movedBytes?: number): Promise<boolean> {
    const free = await this.#system.freeBytes(this.#path).catch(() => null);
    return free === null || free >= (movedBytes === undefined ? REWRITE_SPACE_BYTES : movedBytes + this.#fileBytes);
  }

  /** Deletes in the background, because it can be slow. After a failure, the next open finds the file again. */
  remove(file: number): void {
    const ended = file === this.growing ? this.end().catch(() => undefined) : null;
    this.#sizes.delete(file);
    this.#removed = Promise.all([this.#removed, ended])
      .then(() => this.#system.remove(join(this.#path, valueFileName(file))))
      .catch(() => undefined);
  }

  removed(): Promise<void> {
    return this.#removed;
  }

  /** Hard-links the files into a new directory. @throws QuorateError */
  async link(files: Iterable<number>, to: string): Promise<void> {
    let name = "";
    try {
      await this.#system.makeDirectory(to);
      for (const file of files) {
        name = valueFileName(file);
        await this.#system.link(join(this.#path, name), join(to, name));
      }
    } catch (cause) {
      if (name && isMissing(cause)) throw damaged(this.#store, `its file ${name} is missing`, {}, cause);
      throw this.#error("could not be copied", cause);
    }
  }

  /** False if the file that is appended to was deleted. Writes to it would succeed, but be lost. */
  async present(): Promise<boolean> {
    const file = this.growing;
    if (file === null) return true;
    return (
      (await this.#system.exists(join(this.#path, valueFileName(file))).catch(() => true)) || !this.#sizes.has(file)
    );
  }

  async close(): Promise<void> {
    await this.end();
    await this.#removed;
  }

  async #begin(): Promise<WritableFile> {
    const file = ++this.#newest;
    const handle = await this.#system.create(join(this.#path, valueFileName(file)));
    this.#handle = handle;
    this.#sizes.set(file, 0);
    await this.#system.syncDirectory(this.#path);
    return handle;
  }

  /** Closes the current file. Later values go into a new one. */
  async end(): Promise<void> {
    const handle = this.#handle;
    this.#handle = null;
    await handle?.close();
  }

  #error(what: string, cause: unknown): QuorateError {
    if (!this.#system.existsSync(join(this.#path, "CURRENT")))
      return damaged(this.#store, "its files are gone", {}, cause);
    return this.#system.systemError({ store: this.#store, path: this.#path, what }, cause);
  }
}

/** Loops, because a full disk first causes a short write, and only then an error. */
async function writeAll(
  handle: WritableFile,
  parts: Uint8Array[],
  range: { begin: number; end: number },
): Promise<void> {
  let left = parts;
  for (let at = range.begin; at < range.end;) {
    let { bytesWritten } = await handle.writev(left, at);
    at += bytesWritten;
    left = left.flatMap((part) => {
      const written = Math.min(part.length, bytesWritten);
      bytesWritten -= written;
      return written === part.length ? [] : [part.subarray(written)];
    });
  }
}
