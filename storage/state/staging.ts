/**
 * The staged state, which a transfer builds from verified chunks of an image (protocol section 6, "Large gap or empty
 * disk"). Each chunk is written atomically. The key ranges of chunks never overlap, even if a manifest is wrong, so
 * deleting one never deletes entries of another.
 *
 * Entries are written in key order, so LevelDB's compactions need not rewrite them. The chunk list is recomputed after
 * a restart, because chunk boundaries depend only on the entries (protocol/ordering/image.ts).
 */

import { countBefore } from "../../protocol/base/binary-search.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { ChunkBuilder } from "../../protocol/ordering/image.ts";
import { type ByteStore, type Change, type Entry, NO_KEYS } from "../base/byte-store.ts";
import type { StagedChunk, StagedState } from "../base/contract.ts";
import { WriteQueue } from "../base/write-queue.ts";
import {
  entryKey,
  formatOf,
  nameIn,
  orDamagedState,
  RANGE,
  readInstallNote,
  reusedEntryKey,
  STATE_FORMAT_FILES,
  sealed,
  sealedWithCrc,
  unseal,
} from "./records.ts";
import { readGroups, StoredState } from "./state.ts";

/** `retain` deletes whole chunks, in writes of about this many changes. */
const DROP_CHANGES = 4_096;

/** `span` is the key range; null for a chunk without entries. */
interface ChunkNote {
  readonly bytes: number;
  readonly span: { readonly first: string; readonly last: string } | null;
}

export class StoredStaging implements StagedState {
  readonly #store: ByteStore;
  readonly #crypto: Crypto;
  readonly #notes: Map<Digest, ChunkNote>;
  readonly #held: Map<Digest, number>;
  #spans: Spans;
  readonly #queue: WriteQueue<() => Promise<void>>;
  #state: StoredState | null = null;
  #closed = false;

  private constructor(store: ByteStore, crypto: Crypto, notes: Map<Digest, ChunkNote>) {
    this.#store = store;
    this.#crypto = crypto;
    this.#notes = notes;
    this.#held = new Map(notes.entries().map(([digest, { bytes }]) => [digest, bytes]));
    this.#spans = new Spans(notes.values());
    this.#queue = new WriteQueue({
      store: "staging",
      bytesMax: 0,
      bytesOf: () => 1,
      write: async ([job]) => job?.(),
    });
  }

  /**
   * Null if the state was completed: its entries may have changed since, and no record says which.
   * @throws QuorateError STORAGE_DAMAGED, STORAGE_FAILED
   */
  static async open(store: ByteStore, crypto: Crypto): Promise<StoredStaging | null> {
    if (readInstallNote(store, crypto, "staging") || (await readGroups(store, crypto, "staging"))) return null;
    return new StoredStaging(store, crypto, await chunksIn(store, crypto));
  }

  get held(): ReadonlyMap<Digest, number> {
    return this.#held;
  }

  get completed(): StoredState | null {
    return this.#state;
  }

  retain(digests: ReadonlySet<Digest>): Promise<void> {
    return this.#queue.push(() => this.#retain(digests));
  }

  async add(chunks: readonly StagedChunk[]): Promise<boolean> {
    let fit = true;
    await this.#queue.push(async () => {
      const added = chunks.filter(({ digest }) => !this.#notes.has(digest));
      const notes = added.map((chunk) => [chunk.digest, noteOf(chunk)] as const);
      fit = notes.every(([, note]) => this.#spans.add(note));
      if (!fit) {
        this.#spans = new Spans(this.#notes.values());
        return;
      }
      if (notes.length > 0) await this.#store.write(this.#added(added));
      for (const [digest, note] of notes) {
        this.#notes.set(digest, note);
        this.#held.set(digest, note.bytes);
      }
    });
    return fit;
  }

  async complete(applied: Position): Promise<StoredState> {
    assert(this.#state === null, "a state is completed once");
    await this.#queue.push(async () => {
      if (formatOf(this.#store, this.#crypto, "staging") < STATE_FORMAT_FILES) await this.#sealWithDigests();
      // Flush first: a table with both the last entries and the group record would overlap all others and force a
      // rewrite.
      await this.#store.compact(NO_KEYS);
      const parts = { store: this.#store, crypto: this.#crypto, name: "staging" } as const;
      this.#state = await StoredState.begin(parts, applied);
    });
    await this.#queue.close();
    return this.#state as unknown as StoredState;
  }

  get closed(): boolean {
    return this.#closed;
  }

  async close(): Promise<void> {
    await this.#queue.close();
    if (this.#state) await this.#state.close();
    else await this.#store.close();
    this.#closed = true;
  }

  async #retain(digests: ReadonlySet<Digest>): Promise<void> {
    let changes: Change[] = [];
    let dropped: Digest[] = [];
    const flush = async () => {
      if (changes.length > 0) await this.#store.write(changes);
      for (const digest of dropped) {
        this.#notes.delete(digest);
        this.#held.delete(digest);
      }
      changes = [];
      dropped = [];
    };
    for (const [digest, note] of [...this.#notes]) {
      if (digests.has(digest)) continue;
      for await (const key of this.#keysOf(note)) changes.push([key, null]);
      dropped.push(digest);
      if (changes.length >= DROP_CHANGES) await flush();
    }
    await flush();
    this.#spans = new Spans(this.#notes.values());
  }

  async *#keysOf({ span }: ChunkNote): AsyncIterable<Uint8Array> {
    if (!span) return;
    const range = { from: entryKey(span.first), to: entryKey(`${span.last}\0`) };
    for await (const chunk of this.#store.chunks({ ...range, entriesMax: Number.POSITIVE_INFINITY })) {
      for (const [key] of chunk) yield key;
    }
  }

  *#added(chunks: readonly StagedChunk[]): Iterable<Change> {
    for (const chunk of chunks) {
      for (const { 0: name, 1: value } of chunk.entries) {
        const key = reusedEntryKey(name);
        yield [key, sealedWithCrc(key, value)];
      }
    }
  }

  /**
   * Converts the entries to the older format. Chunks are written in the newest one, because the level is known only at
   * the end.
   */
  async #sealWithDigests(): Promise<void> {
    for await (const entries of this.#store.chunks({ ...RANGE.entries, entriesMax: Number.POSITIVE_INFINITY })) {
      await this.#store.write(this.#withDigests(entries));
    }
  }

  *#withDigests(entries: readonly Entry[]): Iterable<Change> {
    for (const [key, stored] of entries) {
      const value = orDamagedState("staging", "an entry", () => unseal(this.#crypto, key, stored));
      yield [key, sealed(this.#crypto, key, value)];
    }
  }
}

/** Reads through a snapshot to save memory: a direct LevelDB read leaves every table memory-mapped. */
async function* entriesOf(store: ByteStore): AsyncIterable<readonly Entry[]> {
  const snapshot = await store.snapshot();
  try {
    yield* snapshot.chunks(RANGE.entries);
  } finally {
    await snapshot.close();
  }
}

/**
 * Recomputes the chunks from the entries. Leftover entries form chunks with unknown digests, which `retain` deletes.
 */
async function chunksIn(store: ByteStore, crypto: Crypto): Promise<Map<Digest, ChunkNote>> {
  const notes = new Map<Digest, ChunkNote>();
  const builder = new ChunkBuilder();
  let last = "";
  const end = (): void => {
    const { firstKey } = builder;
    const chunk = builder.take();
    if (chunk) notes.set(crypto.sha256(chunk), { bytes: chunk.length, span: { first: firstKey, last } });
  };
  for await (const entries of entriesOf(store)) {
    for (const [key, stored] of entries) {
      const value = orDamagedState("staging", "an entry", () => unseal(crypto, key, stored));
      last = nameIn(key);
      if (builder.add(last, value)) end();
    }
  }
  end();
  return notes;
}

function noteOf({ bytes, entries }: StagedChunk): ChunkNote {
  const first = entries[0];
  const last = entries.at(-1);
  return { bytes, span: first && last ? { first: first[0], last: last[0] } : null };
}

class Spans {
  readonly #spans: { readonly first: string; readonly last: string }[];

  constructor(notes: Iterable<ChunkNote>) {
    this.#spans = [...notes].flatMap(({ span }) => span ?? []).sort((a, b) => (a.first < b.first ? -1 : 1));
  }

  /** Adds nothing and returns false if the range overlaps another. */
  add({ span }: ChunkNote): boolean {
    if (!span) return true;
    const at = countBefore(this.#spans, ({ first }) => first <= span.first);
    const before = this.#spans[at - 1];
    const after = this.#spans[at];
    if ((before && before.last >= span.first) || (after && after.first <= span.last)) return false;
    this.#spans.splice(at, 0, span);
    return true;
  }
}
