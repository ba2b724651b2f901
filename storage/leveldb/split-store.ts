/**
 * Stores each `FileValue` in a plain file, and everything else in LevelDB (docs/internals/formats.md, "Value files").
 * For such a value, LevelDB has an empty value under the key, and a *pointer* under a second key. The caller handles
 * checksums.
 *
 * Invariants:
 * 1. A value and its file name are synced before the pointer is written, so the LevelDB write commits all changes
 *    atomically.
 * 2. A key has an empty value in LevelDB exactly if it has a pointer. Both change in the same write.
 * 3. A file is deleted only after the write that removed its last pointer is synced.
 * 4. Bytes in a file never change, so a snapshot needs only hard links.
 * 5. After each write, the files use at most twice the size of the live values, plus two files. This may not hold on a
 *    nearly full disk: a rewrite needs space first, and a snapshot can pin the old file.
 * 6. Opening changes no value file, so a store that is refused or set aside keeps them all.
 */
import { join } from "node:path";
import { latin1, sameBytes, writeLatin1 } from "../../protocol/base/bytes.ts";
import { assert, type QuorateError } from "../../protocol/base/errors.ts";
import {
  type BareStore,
  type ByteSnapshot,
  type Change,
  damaged,
  type Entry,
  type FileValue,
  isFileValue,
  type KeyRange,
  type PlainChange,
  type ReadLimits,
  type StoreName,
} from "../base/byte-store.ts";
import { COPIES, type LevelStore } from "./store.ts";
import { CHUNK } from "./table-merge.ts";
import { type Pointer, type ValueDirectory, ValueFiles, ValueReader, valueFileName } from "./value-files.ts";
import { NODE_SYSTEM, type ValueSystem } from "./value-system.ts";

export const FILE_BYTES = 32 * 1024 * 1024;
/** A file is *sparse* if less than this share of it is in use. */
const SPARSE_SHARE = 7 / 8;
const SPARSE_SHARE_THOROUGH = 63 / 64;

/** A pointer's key is this byte and the key of its value. No other key begins with it. */
const POINTER_KIND = 0xff;
const POINTERS: KeyRange = { from: Buffer.from([POINTER_KIND]), to: Buffer.from([POINTER_KIND, 0xff]) };
const POINTER_BYTES = 16;
const POINTERS_PER_READ: ReadLimits = { entries: 4_096, bytes: 1024 * 1024 };
const MOVED_BYTES_PER_READ = 1024 * 1024;
const IN_A_FILE = Buffer.alloc(0);

/** Changes by key. Null removes the key's value from its file. */
type FileChanges = Map<string, FileValue | null>;

/** LevelDB, or the simulator's replacement for it. */
export type Tables = Pick<LevelStore, Exclude<keyof BareStore, "rewriteSparse">>;

export class SplitStore implements BareStore {
  readonly #name: StoreName;
  readonly #directory: ValueDirectory;
  readonly #level: Tables;
  readonly #files: ValueFiles;
  readonly #reader: ValueReader;
  readonly #fileBytes: number;
  /** The pointers as of the last completed write, by key. */
  readonly #pointers = new Map<string, Pointer>();
  /** The pointers of the write in progress, which LevelDB exposes just before it reports completion. */
  #coming = new Map<string, Pointer | null>();
  /** The keys and total size of the live values in each file. */
  readonly #used = new Map<number, { readonly names: Set<string>; bytes: number }>();
  /** Whether a file was rewritten since the last snapshot. */
  #rewritten = false;
  #written = false;
  #closed = false;
  #copies = 0;
  /** Limits the entries of the next `read`. LevelDB sees file values as empty, so its byte limit is not enough. */
  #reach = Number.POSITIVE_INFINITY;

  private constructor(parts: { directory: ValueDirectory; level: Tables; files: ValueFiles; fileBytes: number }) {
    this.#name = parts.directory.store;
    this.#directory = parts.directory;
    this.#level = parts.level;
    this.#files = parts.files;
    this.#fileBytes = parts.fileBytes;
    this.#reader = new ValueReader(parts.directory, () => this.#closed);
  }

  /**
   * Checks that the files of all pointers exist and are long enough. If it fails, the caller must close `level`.
   * @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED
   */
  static async open(
    name: StoreName,
    path: string,
    level: Tables,
    { fileBytes = FILE_BYTES, system = NODE_SYSTEM }: { fileBytes?: number; system?: ValueSystem } = {},
  ): Promise<SplitStore> {
    const directory = { store: name, path, system };
    const files = await ValueFiles.open(directory, fileBytes);
    const store = new SplitStore({ directory, level, files, fileBytes });
    for (let { from } = POINTERS; ;) {
      const entries = await level.read({ from, to: POINTERS.to }, POINTERS_PER_READ);
      const last = entries.at(-1);
      if (!last) return store;
      for (const [key, value] of entries) store.#load(latin1(key.subarray(1)), store.#decode(value));
      from = Buffer.concat([last[0], Buffer.from([0])]);
    }
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const pointer = this.#pointers.size > 0 ? this.#pointers.get(latin1(key)) : undefined;
    if (pointer) return this.#reader.readSync(pointer);
    const value = this.#level.get(key);
    if (value?.length !== 0) return value;
    return this.#reader.readSync(this.#found(this.#coming.get(latin1(key))));
  }

  async read(range: KeyRange, limits: ReadLimits): Promise<readonly Entry[]> {
    const entries = Math.min(limits.entries, this.#reach);
    const stored = await this.#level.read(withoutPointers(range), { entries, bytes: limits.bytes });
    if (!stored.some(isInAFile)) {
      this.#reach *= 2;
      return stored;
    }
    const places = stored.map((entry): LocatedValue => {
      return [entry[0], isInAFile(entry) ? this.#found(this.#pointers.get(latin1(entry[0]))) : entry[1]];
    });
    const [first = []] = piecesOf(places, limits.bytes);
    this.#reach = 2 * (first.length < places.length ? first.length : this.#reach);
    return entriesAt(first, this.#reader);
  }

  async snapshot(): Promise<ByteSnapshot> {
    const tables = await this.#level.snapshot();
    const to = join(this.#directory.path, COPIES, `values-${++this.#copies}`);
    let closed = false;
    const close = async (): Promise<void> => {
      closed = true;
      await tables.close();
      await this.#directory.system.remove(to);
    };
    try {
      // If LevelDB failed to flush after a value file was rewritten, its tables point to the deleted file. A dummy
      // write surfaces that failure.
      if (this.#rewritten) await this.#level.write([[POINTERS.from, null]]);
      this.#rewritten = false;
      if (this.#used.size > 0) await this.#files.link(this.#used.keys(), to);
    } catch (error) {
      await close().catch(() => undefined);
      throw error;
    }
    const reader = new ValueReader({ ...this.#directory, path: to }, () => closed || this.#closed);
    return { chunks: (range) => this.#chunksOf(tables, reader, withoutPointers(range)), close };
  }

  write(changes: Iterable<Change>): Promise<void> {
    const isPlain = this.#written && Array.isArray(changes) && changes.every((change) => this.#isPlain(change));
    return isPlain ? this.#level.write(changes) : this.#writeWithFiles(changes);
  }

  async #writeWithFiles(changes: Iterable<Change>): Promise<void> {
    if (!this.#written) {
      // Delete files orphaned by a crash or a full disk, because this write may need the space.
      this.#written = true;
      this.#removeUnused();
      await this.#files.removed();
    }
    const large: FileChanges = new Map();
    await this.#commit(this.#split(changes, large), large);
    for (let file = this.#wasteful(); file !== null && (await this.#files.hasSpace()); file = this.#wasteful()) {
      await this.#rewrite(file);
    }
  }

  /** Rewrites the sparse file with the least live data, because that needs the least free space. */
  async rewriteSparse(thorough: boolean): Promise<"rewritten" | "none" | "noSpace"> {
    const share = thorough ? SPARSE_SHARE_THOROUGH : SPARSE_SHARE;
    const sparse = [...this.#used].filter(
      ([number, { bytes }]) => bytes < share * (this.#files.sizes.get(number) ?? 0),
    );
    const [file] = sparse.sort(([, a], [, b]) => a.bytes - b.bytes)[0] ?? [];
    if (file === undefined) return "none";
    if (!(await this.#files.hasSpace(this.#used.get(file)?.bytes))) return "noSpace";
    if (file === this.#files.growing) await this.#files.end();
    await this.#rewrite(file);
    await this.#files.removed();
    return "rewritten";
  }

  compact(range: KeyRange, liveBytes?: number): Promise<boolean> {
    return this.#level.compact(range, liveBytes);
  }

  /** The value files are in LevelDB's directory, so they are included. */
  sizeBytes(): Promise<number> {
    return this.#level.sizeBytes();
  }

  async present(): Promise<boolean> {
    return (await this.#level.present()) && this.#files.present();
  }

  rescueWrites(): Promise<boolean> {
    return this.#level.rescueWrites();
  }

  async close(): Promise<void> {
    this.#closed = true;
    try {
      await this.#files.close();
    } finally {
      await this.#level.close();
    }
  }

  #hasPointer(key: Uint8Array): boolean {
    return this.#pointers.size > 0 && this.#pointers.has(latin1(key));
  }

  #isPlain([key, value]: Change): boolean {
    return !isFileValue(value) && value?.length !== 0 && !this.#hasPointer(key);
  }

  /**
   * Yields the changes for LevelDB, with a placeholder for each large value, and collects the large values in `large`.
   */
  *#split(changes: Iterable<Change>, large: FileChanges): Iterable<PlainChange> {
    for (const change of changes) {
      const [key, value] = change;
      if (isFileValue(value)) {
        large.set(latin1(key), value);
        yield [key, IN_A_FILE];
        continue;
      }
      assert(value?.length !== 0, "no value of a store is empty");
      if (this.#hasPointer(key)) large.set(latin1(key), null);
      else if (large.size > 0) large.delete(latin1(key));
      yield change as PlainChange;
    }
  }

  /** Writes `plain` and the pointers for `large` atomically. Iterating `plain` may still fill `large`. */
  async #commit(plain: Iterable<PlainChange>, large: FileChanges): Promise<void> {
    await this.#level.write(plain, () => this.#append(large));
    for (const [name, pointer] of this.#coming) this.#point(name, pointer);
    this.#coming = new Map();
    this.#removeUnused();
  }

  async #append(large: FileChanges): Promise<PlainChange[]> {
    const appended = await this.#files.append([...large.values()].filter((value) => value !== null));
    let next = 0;
    this.#coming = new Map(large.entries().map(([name, value]) => [name, value && (appended[next++] as Pointer)]));
    return [...this.#coming].map(([name, pointer]) => [pointerKey(name), pointer && encodePointer(pointer)]);
  }

  #load(name: string, pointer: Pointer): void {
    const size = this.#files.sizes.get(pointer.file);
    const what = `its file ${valueFileName(pointer.file)}`;
    if (size === undefined) throw damaged(this.#name, `${what} is missing`);
    if (size < pointer.offset + pointer.length) throw damaged(this.#name, `${what} is too short`);
    this.#point(name, pointer);
  }

  #point(name: string, pointer: Pointer | null): void {
    const before = this.#pointers.get(name);
    if (before) this.#count(name, before, -1);
    if (pointer) this.#count(name, pointer, 1);
    if (pointer) this.#pointers.set(name, pointer);
    else this.#pointers.delete(name);
  }

  #count(name: string, { file, length }: Pointer, sign: 1 | -1): void {
    const used = this.#used.get(file) ?? { names: new Set(), bytes: 0 };
    if (sign === 1) used.names.add(name);
    else used.names.delete(name);
    used.bytes += sign * length;
    if (used.names.size > 0) this.#used.set(file, used);
    else this.#used.delete(file);
  }

  #removeUnused(): void {
    for (const file of this.#files.sizes.keys()) if (!this.#used.has(file)) this.#files.remove(file);
  }

  /** The sparsest file, if invariant 5 is broken. */
  #wasteful(): number | null {
    let surplus = -2 * this.#fileBytes;
    let emptiest: number | null = null;
    let shareMin = 1 / 2;
    for (const [file, size] of this.#files.sizes) {
      const used = this.#used.get(file)?.bytes ?? 0;
      surplus += size - 2 * used;
      if (file === this.#files.growing || used >= shareMin * size) continue;
      emptiest = file;
      shareMin = used / size;
    }
    return surplus > 0 ? emptiest : null;
  }

  /** Moves a file's live values to the newest file in a separate write, then deletes the file. */
  async #rewrite(file: number): Promise<void> {
    const moved: FileChanges = new Map();
    const names = [...(this.#used.get(file)?.names ?? [])];
    const places = names.map((name): LocatedValue<string> => [name, this.#found(this.#pointers.get(name))]);
    for (const piece of piecesOf(places, MOVED_BYTES_PER_READ)) {
      for (const [name, body] of await entriesAt(piece, this.#reader)) moved.set(name, { head: IN_A_FILE, body });
    }
    this.#rewritten = true;
    await this.#commit([], moved);
  }

  /** Pointers sort like their keys, so they are read alongside the entries. */
  async *#chunksOf(tables: ByteSnapshot, reader: ValueReader, range: KeyRange): AsyncIterable<readonly Entry[]> {
    const pointers = eachOf(tables, { from: pointerKey(latin1(range.from)), to: pointerKey(latin1(range.to)) });
    const pointerOf = async (key: Uint8Array): Promise<Pointer> => {
      const { value: next } = await pointers.next();
      return this.#found(next && sameBytes(next[0].subarray(1), key) ? this.#decode(next[1]) : null);
    };
    try {
      for await (const chunk of tables.chunks(range)) {
        if (!chunk.some(isInAFile)) {
          yield chunk;
          continue;
        }
        const places: LocatedValue[] = [];
        for (const entry of chunk) places.push(isInAFile(entry) ? [entry[0], await pointerOf(entry[0])] : entry);
        for (const piece of piecesOf(places, CHUNK.bytes)) yield await entriesAt(piece, reader);
      }
    } finally {
      await pointers.return();
    }
  }

  #decode(bytes: Uint8Array): Pointer {
    if (bytes.length !== POINTER_BYTES) throw this.#noPointer();
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    return { file: Number(view.getBigUint64(0)), offset: view.getUint32(8), length: view.getUint32(12) };
  }

  #found(pointer: Pointer | null | undefined): Pointer {
    if (!pointer) throw this.#noPointer();
    return pointer;
  }

  #noPointer(): QuorateError {
    return damaged(this.#name, "the location of a large value is unknown");
  }
}

type LocatedValue<Key = Uint8Array> = readonly [key: Key, value: Uint8Array | Pointer];

function isInAFile({ 1: value }: Entry): boolean {
  return value.length === 0;
}

function withoutPointers(range: KeyRange): KeyRange {
  return Buffer.compare(range.to, POINTERS.from) > 0 ? { from: range.from, to: POINTERS.from } : range;
}

function pointerKey(name: string): Uint8Array {
  const key = Buffer.allocUnsafe(1 + name.length);
  key[0] = POINTER_KIND;
  writeLatin1(key, 1, name);
  return key;
}

function encodePointer({ file, offset, length }: Pointer): Uint8Array {
  const bytes = Buffer.allocUnsafe(POINTER_BYTES);
  bytes.writeBigUInt64BE(BigInt(file), 0);
  bytes.writeUInt32BE(offset, 8);
  bytes.writeUInt32BE(length, 12);
  return bytes;
}

/** A piece ends with the value that makes it at least `bytes` long. */
function* piecesOf<Key>(places: readonly LocatedValue<Key>[], bytes: number): Iterable<readonly LocatedValue<Key>[]> {
  let from = 0;
  let taken = 0;
  for (const [at, [, value]] of places.entries()) {
    taken += value.length;
    if (taken < bytes && at < places.length - 1) continue;
    yield places.slice(from, at + 1);
    from = at + 1;
    taken = 0;
  }
}

async function entriesAt<Key>(places: readonly LocatedValue<Key>[], reader: ValueReader): Promise<[Key, Uint8Array][]> {
  const values = await reader.read(places.flatMap(([, value]) => ("file" in value ? [value] : [])));
  let next = 0;
  return places.map(([key, value]) => [key, "file" in value ? (values[next++] as Buffer) : value]);
}

async function* eachOf(snapshot: ByteSnapshot, range: KeyRange): AsyncGenerator<Entry, void> {
  for await (const chunk of snapshot.chunks(range)) yield* chunk;
}
