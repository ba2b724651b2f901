/** A temporary state on disk for verifying one snapshot file (protocol section 6). Never synced; closing deletes it. */
import { mkdtemp, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { Level } from "level";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ImageHeader, imageHeader } from "../../protocol/ordering/image.ts";
import { type EntryPages, manifestOf } from "../foreign/chunks.ts";
import type { ForeignStore } from "../foreign/foreign-state.ts";
import type { StoredState } from "../service/contract.ts";

type Database = Level<Uint8Array, Uint8Array>;
export type ScratchChange = readonly [key: string, value: Uint8Array | null];

const ENTRIES_AT_ONCE = 1_000;

/** LevelDB reports system errors only in the message text. @throws QuorateError STORAGE_FAILED */
async function written(folder: string, writing: Promise<void>): Promise<void> {
  try {
    await writing;
  } catch (cause) {
    const reason = String((cause as Error).cause ?? cause)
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

export class ScratchState implements StoredState {
  readonly #directory: string;
  readonly #level: Database;

  private constructor(directory: string, level: Database) {
    this.#directory = directory;
    this.#level = level;
  }

  static async open(parent: string): Promise<ScratchState> {
    const directory = await mkdtemp(join(parent, "quorate-verify-"));
    const level: Database = new Level(directory, { keyEncoding: "view", valueEncoding: "view", compression: false });
    await written(parent, level.open());
    return new ScratchState(directory, level);
  }

  get(key: string): Uint8Array | undefined {
    return this.#level.getSync(bytesOf(key));
  }

  async write(changes: Iterable<ScratchChange>): Promise<void> {
    const batch = this.#level.batch();
    for (const [key, value] of changes) {
      if (value) batch.put(bytesOf(key), value);
      else batch.del(bytesOf(key));
    }
    await written(dirname(this.#directory), batch.write());
  }

  async *entries(): AsyncGenerator<readonly [key: string, value: Uint8Array]> {
    for await (const page of this.#pages()) yield* page;
  }

  async *#pages(): EntryPages {
    const iterator = this.#level.iterator({ fillCache: false });
    try {
      for (;;) {
        const pairs = await iterator.nextv(ENTRIES_AT_ONCE);
        if (pairs.length === 0) return;
        yield pairs.map(([key, value]) => [latin1(key), value]);
      }
    } finally {
      await iterator.close();
    }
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
    await rm(this.#directory, { recursive: true, force: true });
  }
}
