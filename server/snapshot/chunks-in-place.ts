/** The entries of a snapshot file whose chunks are verified already, as a state that is only loaded. */
import { countBefore } from "../../protocol/base/binary-search.ts";
import { assert } from "../../protocol/base/errors.ts";
import { Reader } from "../../protocol/base/layout.ts";
import type { Position } from "../../protocol/base/position.ts";
import { decodeChunk } from "../../protocol/ordering/image.ts";
import type { EntryPages } from "../foreign/chunks.ts";
import type { ForeignStore } from "../foreign/foreign-state.ts";
import type { PlacedRecord, SnapshotReader } from "./file.ts";
import { findValue } from "./image-file.ts";

export class ChunksInPlace {
  readonly #reader: SnapshotReader;
  readonly #chunks: { readonly firstKey: string; readonly position: number; readonly length: number }[] = [];

  constructor(reader: SnapshotReader) {
    this.#reader = reader;
  }

  /** Takes each record of the file, in order. */
  add({ kind, bytes, position }: PlacedRecord): void {
    if (kind !== "chunk") return;
    // The file's digest is compared only at its end, so these bytes may be damaged.
    const head = new Reader(bytes);
    const firstKey = head.left < 4 ? "" : head.rawLatin1(Math.min(head.u32(), head.left));
    this.#chunks.push({ firstKey, position, length: bytes.length });
  }

  get lengths(): number[] {
    return this.#chunks.map(({ length }) => length);
  }

  asStoreAt(applied: Position): ForeignStore {
    return {
      applied,
      get: (key) => this.#get(key),
      write: async () => assert(false, "no batch is executed on chunks in place"),
      remove: async () => {},
      snapshot: async () => ({ applied, chunks: () => this.#pages(), close: async () => {} }),
    };
  }

  /** Reads a whole chunk. A load asks only for the level, the rules and the quotas. */
  #get(key: string): Uint8Array | undefined {
    const chunk = this.#chunks[countBefore(this.#chunks, ({ firstKey }) => firstKey <= key) - 1];
    return chunk && findValue(key, this.#reader.readSync(chunk), chunk.length);
  }

  async *#pages(): EntryPages {
    for await (const { kind, bytes } of this.#reader.reread()) if (kind === "chunk") yield decodeChunk(bytes);
  }
}
