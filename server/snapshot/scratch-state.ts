/** A temporary state on disk for verifying one snapshot file (protocol section 6). Never synced; closing deletes it. */
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { ChunkBuilder, type ChunkSummary, type ImageHeader, imageHeader } from "../../protocol/ordering/image.ts";
import type { StoredState } from "../service/contract.ts";

type Database = Level<Uint8Array, Uint8Array>;
export type ScratchChange = readonly [key: string, value: Uint8Array | null];

const ENTRIES_AT_ONCE = 1_000;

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
    await level.open();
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
    await batch.write();
  }

  /** In key order. */
  async *entries(): AsyncGenerator<readonly [key: string, value: Uint8Array]> {
    const iterator = this.#level.iterator({ fillCache: false });
    try {
      for (;;) {
        const pairs = await iterator.nextv(ENTRIES_AT_ONCE);
        if (pairs.length === 0) return;
        for (const [key, value] of pairs) yield [latin1(key), value];
      }
    } finally {
      await iterator.close();
    }
  }

  /** The header of an image of the current entries. */
  async header(crypto: Crypto, place: Position): Promise<ImageHeader> {
    const builder = new ChunkBuilder();
    const chunks: ChunkSummary[] = [];
    const end = (): void => {
      const chunk = builder.take();
      if (chunk) chunks.push({ digest: crypto.sha256(chunk), bytes: chunk.length });
    };
    for await (const [key, value] of this.entries()) if (builder.add(key, value)) end();
    end();
    return imageHeader(crypto, place, chunks);
  }

  async close(): Promise<void> {
    await this.#level.close();
    await rm(this.#directory, { recursive: true, force: true });
  }
}
