/**
 * A temporary state on disk for verifying one snapshot file (protocol section 6): its image in a plain file, and later
 * changes in LevelDB. Never synced; closing deletes it.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { getSystemErrorMap } from "node:util";
import { Level } from "level";
import { countBefore } from "../../protocol/base/binary-search.ts";
import { allocate, bytesOf, EMPTY, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ImageHeader, imageHeader } from "../../protocol/ordering/image.ts";
import { type EntryPages, manifestOf } from "../foreign/chunks.ts";
import type { ForeignStore } from "../foreign/foreign-state.ts";
import type { StoredState } from "../service/contract.ts";
import { merged } from "../service/sorted-tree.ts";
import { type Entry, ImageFile } from "./image-file.ts";

type Database = Level<Uint8Array, Uint8Array>;
export type ScratchChange = readonly [key: string, value: Uint8Array | null];

const ENTRIES_AT_ONCE = 1_000;
/** Precedes each value in LevelDB. A record without it is a tombstone for an entry of the image. */
const PRESENT = 1;

/** LevelDB reports system errors only in the message text. @throws QuorateError STORAGE_FAILED */
async function written<T>(folder: string, writing: Promise<T>): Promise<T> {
  try {
    return await writing;
  } catch (cause) {
    const { errno = 0 } = cause as NodeJS.ErrnoException;
    const reason =
      getSystemErrorMap().get(errno)?.[1] ??
      String((cause as Error).cause ?? cause)
        .split(": ")
        .at(-1);
    const todo = "verifying a snapshot needs as much free space as the file's size";
    throw new QuorateError(
      "STORAGE_FAILED",
      `${folder} cannot be written (${reason}); ${todo}`,
      { store: "scratch" },
      cause,
    );
  }
}

function encodeValue(value: Uint8Array): Uint8Array {
  const record = allocate(1 + value.length);
  record[0] = PRESENT;
  record.set(value, 1);
  return record;
}

function decodeValue(record: Uint8Array): Uint8Array | null {
  return record[0] === PRESENT ? record.subarray(1) : null;
}

/** Both are in key order. */
function applyChanges(entries: readonly Entry[], changes: readonly ScratchChange[]): Entry[] {
  return [...merged(changes, entries, false)].filter((entry): entry is Entry => entry[1] !== null);
}

export class ScratchState implements StoredState {
  readonly #directory: string;
  readonly #level: Database;
  readonly #image: ImageFile;
  #isChanged = false;

  private constructor(directory: string, level: Database, image: ImageFile) {
    this.#image = image;
    this.#directory = directory;
    this.#level = level;
  }

  static async open(parent: string): Promise<ScratchState> {
    const directory = await mkdtemp(join(parent, "quorate-verify-"));
    const level: Database = new Level(directory, { keyEncoding: "view", valueEncoding: "view", compression: false });
    await written(parent, level.open());
    try {
      return new ScratchState(directory, level, await written(parent, ImageFile.create(join(directory, "image"))));
    } catch (error) {
      await level.close();
      throw error;
    }
  }

  get(key: string): Uint8Array | undefined {
    const record = this.#isChanged ? this.#level.getSync(bytesOf(key)) : undefined;
    return record ? (decodeValue(record) ?? undefined) : this.#image.get(key);
  }

  /** Adds the image's next chunk, before any `write`. `entries` is the decoded chunk. */
  append(chunk: Uint8Array, entries: readonly Entry[]): Promise<void> {
    return written(dirname(this.#directory), this.#image.append(chunk, entries));
  }

  async write(changes: Iterable<ScratchChange>): Promise<void> {
    const batch = this.#level.batch();
    this.#isChanged = true;
    for (const [key, value] of changes) {
      if (value) batch.put(bytesOf(key), encodeValue(value));
      // Tombstones for other keys would pile up during a long audit.
      else if (this.#image.get(key)) batch.put(bytesOf(key), EMPTY);
      else batch.del(bytesOf(key));
    }
    await written(dirname(this.#directory), batch.write());
  }

  async *entries(from = ""): AsyncGenerator<Entry> {
    for await (const page of this.#pages(from)) yield* page;
  }

  async *#pages(from = ""): EntryPages {
    await using iterator = this.#level.iterator({ fillCache: false, ...(from !== "" && { gte: bytesOf(from) }) });
    const readChanges = async (): Promise<ScratchChange[]> =>
      (await iterator.nextv(ENTRIES_AT_ONCE)).map(([key, record]) => [latin1(key), decodeValue(record)]);
    let changes = await readChanges();
    for await (const page of this.#image.pages(from)) {
      while (page.length > 0 && changes.length > 0) {
        // Beyond the end of either list, its next page may have a lower key than the other list.
        const [end = ""] = [page.at(-1)?.[0], changes.at(-1)?.[0]].sort();
        const take = <T extends ScratchChange>(list: T[]): T[] =>
          list.splice(
            0,
            countBefore(list, ([key]) => key <= end),
          );
        yield applyChanges(take(page), take(changes));
        if (changes.length === 0) changes = await readChanges();
      }
      if (page.length > 0) yield page;
    }
    for (; changes.length > 0; changes = await readChanges()) yield applyChanges([], changes);
  }

  async header(crypto: Crypto, place: Position): Promise<ImageHeader> {
    return imageHeader(crypto, place, await manifestOf(crypto, this.#pages()));
  }

  /** These entries as a state after `place`. Its snapshots always yield all entries. */
  asStoreAt(place: Position): ForeignStore {
    let applied = place;
    return {
      get applied() {
        return applied;
      },
      get: (key) => this.get(key),
      write: (group) => {
        applied = group.applied;
        return this.write(group.changes);
      },
      remove: (keys) => this.write(keys.map((key) => [key, null])),
      snapshot: async () => ({ applied, chunks: () => this.#pages(), close: async () => {} }),
    };
  }

  async close(): Promise<void> {
    await this.#level.close();
    await this.#image.close();
    await rm(this.#directory, { recursive: true, force: true });
  }
}
