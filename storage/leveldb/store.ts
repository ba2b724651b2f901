/** A LevelDB directory as a `BareStore`, without the value files that `SplitStore` adds. */
import { type Stats, statSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import type { ClassicLevel } from "classic-level";
import { Level } from "level";
import { QuorateError } from "../../protocol/base/errors.ts";
import {
  type BareStore,
  type ByteSnapshot,
  type Entry,
  failed,
  type KeyRange,
  NO_KEYS,
  type PlainChange,
  type ReadLimits,
  type StoreName,
} from "../base/byte-store.ts";
import { inodeOf, sizeBytes } from "../base/files.ts";
import { accessError, openError } from "./errors.ts";
import { copyTables } from "./table-copy.ts";

const MIB = 1024 * 1024;
/**
 * No compression: CPU time is scarcer than disk space, and tables.ts can check blocks directly. The journal is written
 * in key order, so its large tables are only moved, and it is rarely read, so it has almost no cache. The staged state
 * is read once, so a cache does not help.
 */
const OPTIONS = {
  journal: { compression: false, maxFileSize: 32 * MIB, cacheSize: 1 * MIB },
  state: { compression: false, maxFileSize: 8 * MIB, cacheSize: 32 * MIB },
  staging: { compression: false, maxFileSize: 8 * MIB, cacheSize: 1 * MIB },
} as const;

/**
 * All replicas write the same data. With memtables of equal size, all would flush at the same moment, and every quorum
 * would be slow. So eight consecutive ids get 16, 11, 14, 9, 12, 15, 10 and 13 MiB, with neighbours far apart.
 */
const MEMTABLE_MIB_MAX = 16;
const MEMTABLE_SIZES = 8;
const MEMTABLE_STEP = 5;

export function memtableBytes(replica: number): number {
  return (MEMTABLE_MIB_MAX - ((replica * MEMTABLE_STEP) % MEMTABLE_SIZES)) * MIB;
}

/** `write` yields to the event loop after this many changes, about a millisecond. A deletion counts as a quarter. */
const SLICE_CHANGES = 256;
const DELETION = 1 / 4;

const SLICE_TABLES = 32;

/**
 * The first key of each table in LevelDB's listing. One with a quote or a backslash may be wrong, which does no harm.
 */
function firstKeysIn(list: string): Buffer[] {
  const byteOf = (_: string, digits: string): string => String.fromCharCode(Number.parseInt(digits, 16));
  return [...list.matchAll(/^ \d+:\d+\['(.*?)' @/gm)].map(([, key = ""]) =>
    Buffer.from(key.replace(/\\x([0-9a-f]{2})/g, byteOf), "latin1"),
  );
}

/** With the encodings given, `level` does not copy the options for each write. */
const SYNCED = { sync: true, keyEncoding: "buffer", valueEncoding: "buffer" } as const;

/** The subdirectory for copies of the store's files. LevelDB ignores it. */
export const COPIES = "copies";

/** Those that a crash or an unclosed reader has left. */
async function removeCopies(path: string): Promise<void> {
  await rm(join(path, COPIES), { recursive: true, force: true });
}

/**
 * A chained batch of `level`. Every backend has `_put` and `_del`. `put` and `del` first apply options, hooks and
 * encodings, which are not needed here and take longer than LevelDB's own work.
 */
interface WriteBatch {
  readonly length: number;
  put(key: Uint8Array, value: Uint8Array): unknown;
  del(key: Uint8Array): unknown;
  _put(key: Uint8Array, value: Uint8Array): void;
  _del(key: Uint8Array): void;
  write(options: typeof SYNCED): Promise<void>;
}

function add(batch: WriteBatch, key: Uint8Array, value: Uint8Array | null): void {
  // Only `put` and `del` count changes, and `level` does not write a batch that it takes for empty.
  if (batch.length === 0) {
    if (value === null) batch.del(key);
    else batch.put(key, value);
  } else if (value === null) batch._del(key);
  else batch._put(key, value);
}

async function addTo(batch: WriteBatch, changes: Iterable<PlainChange>): Promise<void> {
  let slice = 0;
  for (const [key, value] of changes) {
    add(batch, key, value);
    slice += value === null ? DELETION : 1;
    if (slice < SLICE_CHANGES) continue;
    slice = 0;
    await turn();
  }
}

export class LevelStore implements Omit<BareStore, "write" | "rewriteSparse"> {
  readonly #name: StoreName;
  readonly #path: string;
  readonly #level: ClassicLevel<Buffer, Buffer>;
  readonly #inode: number | null;
  #copies = 0;

  private constructor(
    name: StoreName,
    options: { path: string; level: ClassicLevel<Buffer, Buffer>; inode: number | null },
  ) {
    this.#name = name;
    this.#path = options.path;
    this.#level = options.level;
    this.#inode = options.inode;
  }

  static async open(name: StoreName, path: string, memtableBytes: number): Promise<LevelStore> {
    // In Node, a Level is a ClassicLevel. The types of Level do not have `getSync`.
    const level = new Level<Buffer, Buffer>(path, {
      ...OPTIONS[name],
      writeBufferSize: memtableBytes,
      keyEncoding: "buffer",
      valueEncoding: "buffer",
    }) as unknown as ClassicLevel<Buffer, Buffer>;
    try {
      await removeCopies(path);
      await level.open();
    } catch (cause) {
      throw openError(name, path, cause);
    }
    try {
      return new LevelStore(name, { path, level, inode: await inodeOf(path) });
    } catch (cause) {
      await level.close();
      throw failed(name, "could not be looked at", cause);
    }
  }

  get(key: Uint8Array): Uint8Array | undefined {
    try {
      return this.#level.getSync(key as Buffer);
    } catch (cause) {
      throw this.#error("could not be read", cause);
    }
  }

  async read({ from, to }: KeyRange, { entries, bytes }: ReadLimits): Promise<readonly Entry[]> {
    try {
      const range = { gte: from as Buffer, lt: to as Buffer, limit: entries };
      const iterator = this.#level.iterator({ ...range, fillCache: false, highWaterMarkBytes: bytes });
      try {
        return await iterator.nextv(entries);
      } finally {
        await iterator.close();
      }
    } catch (cause) {
      throw this.#error("could not be read", cause);
    }
  }

  /** Copies the tables. Compacting an empty range first flushes the memtable, so they have all data. */
  async snapshot(): Promise<ByteSnapshot> {
    await this.compact(NO_KEYS);
    const to = join(this.#path, COPIES, String(++this.#copies));
    try {
      return await copyTables({
        from: this.#path,
        to,
        list: () => this.#level.getProperty("leveldb.sstables"),
        error: (cause) => this.#error("could not be read", cause),
      });
    } catch (cause) {
      throw this.#error("could not be copied", cause);
    }
  }

  /**
   * Several changes use a chained batch, which takes a fifth of the CPU time of an array. `last` runs after all
   * `changes` are taken, and its changes join the write.
   */
  async write(changes: Iterable<PlainChange>, last?: () => Promise<readonly PlainChange[]>): Promise<void> {
    try {
      if (!last && Array.isArray(changes) && changes.length === 1) {
        const [key, value] = changes[0] as PlainChange;
        if (value) return await this.#level.put(key as Buffer, value as Buffer, SYNCED);
      }
      const batch = this.#level.batch() as unknown as WriteBatch;
      await addTo(batch, changes);
      if (last) await addTo(batch, await last());
      await batch.write(SYNCED);
    } catch (cause) {
      throw cause instanceof QuorateError ? cause : this.#error("could not be written", cause);
    }
  }

  /** LevelDB cannot be closed during a compaction, so a large range is compacted in slices. */
  async compact({ from, to }: KeyRange): Promise<void> {
    try {
      const inside = (key: Buffer): boolean => key.compare(from) > 0 && key.compare(to) < 0;
      const starts = firstKeysIn(this.#level.getProperty("leveldb.sstables")).filter(inside).sort(Buffer.compare);
      let start = from;
      for (const end of [...starts.filter((_, at) => at % SLICE_TABLES === SLICE_TABLES - 1), to]) {
        await this.#level.compactRange(start as Buffer, end as Buffer);
        if (this.#level.status !== "open") return;
        start = end;
      }
    } catch (cause) {
      throw this.#error("could not be written", cause);
    }
  }

  async sizeBytes(): Promise<number> {
    try {
      return await sizeBytes(this.#path);
    } catch (cause) {
      throw failed(this.#name, "could not be measured", cause);
    }
  }

  async present(): Promise<boolean> {
    try {
      // This runs every second, and the thread pool would cost several times as much. Reads block the event loop, too.
      const found = (path: string): Stats | undefined => statSync(path, { throwIfNoEntry: false });
      return found(this.#path)?.ino === this.#inode && found(join(this.#path, "CURRENT")) !== undefined;
    } catch {
      // Without an answer from the disk, the files may still exist. The next write will show.
      return true;
    }
  }

  async close(): Promise<void> {
    await this.#level.close();
    await removeCopies(this.#path);
  }

  #error(what: string, cause: unknown): QuorateError {
    return accessError({ store: this.#name, path: this.#path, what }, cause);
  }
}
