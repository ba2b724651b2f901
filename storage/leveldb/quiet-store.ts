/**
 * Serializes range reads and writes, so that no LevelDB iterator is open during a write (decision 050). Single keys can
 * be read at any time. Every operation is reported while it runs.
 */
import type {
  BareStore,
  ByteSnapshot,
  ByteStore,
  Change,
  DiskObserver,
  DiskOperation,
  Entry,
  KeyRange,
  StoreName,
} from "../base/byte-store.ts";

/** A long range is read in pieces, so that writes can run between them. */
const PIECE = { entries: 4_096, bytes: 1024 * 1024 } as const;
const ZERO = Buffer.from([0]);
const EVERYTHING: KeyRange = { from: ZERO, to: Buffer.from([0xff, 0xff]) };

const UNOBSERVED: DiskObserver = {
  during: (_operation, _store, running) => running,
  blocking: (_store, read) => read(),
};

export class QuietStore implements ByteStore {
  readonly #store: BareStore;
  readonly #name: StoreName;
  readonly #observer: DiskObserver;
  /** Settles when the last requested read or write ends. Null if idle. */
  #last: Promise<void> | null = null;
  #rewriting: Promise<unknown> | null = null;
  #closed = false;

  constructor(store: BareStore, name: StoreName, observer = UNOBSERVED) {
    this.#store = store;
    this.#name = name;
    this.#observer = observer;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#observer.blocking(this.#name, () => this.#store.get(key));
  }

  async *chunks({ from, to, entriesMax }: KeyRange & { entriesMax: number }): AsyncIterable<readonly Entry[]> {
    let left = entriesMax;
    const read = (start: Uint8Array): Promise<readonly Entry[]> => {
      const limits = { ...PIECE, entries: Math.min(PIECE.entries, left) };
      const piece = this.#enqueue("read", () => this.#store.read({ from: start, to }, limits));
      // Avoids an unhandled rejection if the reader stops early.
      piece.catch(() => undefined);
      return piece;
    };
    if (left <= 0) return;
    // Reads one piece ahead.
    for (let next = read(from); ;) {
      const piece = await next;
      const last = piece.at(-1);
      if (!last) return;
      left -= piece.length;
      if (left > 0) next = read(Buffer.concat([last[0], ZERO]));
      yield piece;
      if (left <= 0) return;
    }
  }

  async snapshot(): Promise<ByteSnapshot> {
    const snapshot = await this.#enqueue("checkpoint", () => this.#store.snapshot());
    return { chunks: (range) => this.#observed(snapshot.chunks(range)), close: () => snapshot.close() };
  }

  async *#observed(all: AsyncIterable<readonly Entry[]>): AsyncIterable<readonly Entry[]> {
    const chunks = all[Symbol.asyncIterator]();
    try {
      for (;;) {
        const next = await this.#during("checkpoint", chunks.next());
        if (next.done) return;
        yield next.value;
      }
    } finally {
      await chunks.return?.();
    }
  }

  write(changes: Iterable<Change>): Promise<void> {
    return this.#enqueue("write", () => this.#store.write(changes));
  }

  compact(range: KeyRange, liveBytes?: number): Promise<boolean> {
    return this.#store.compact(range, liveBytes);
  }

  async shrink({ thorough = false, liveBytes = Number.POSITIVE_INFINITY } = {}): Promise<boolean> {
    while (!this.#closed) {
      const rewriting = this.#enqueue("compaction", () => this.#store.rewriteSparse(thorough));
      this.#rewriting = rewriting;
      const outcome = await rewriting;
      if (outcome === "rewritten" || this.#closed) continue;
      return (await this.#store.compact(EVERYTHING, liveBytes)) && outcome === "none";
    }
    return false;
  }

  sizeBytes(): Promise<number> {
    return this.#during("stat", this.#store.sizeBytes());
  }

  present(): Promise<boolean> {
    return this.#during("stat", this.#store.present());
  }

  rescueWrites(): Promise<boolean> {
    return this.#during("stat", this.#store.rescueWrites());
  }

  async close(): Promise<void> {
    this.#closed = true;
    if (this.#rewriting) await this.#rewriting.catch(() => undefined);
    return this.#store.close();
  }

  #during<T>(operation: DiskOperation, running: Promise<T>): Promise<T> {
    return this.#observer.during(operation, this.#name, running);
  }

  #enqueue<T>(operation: DiskOperation, start: () => Promise<T>): Promise<T> {
    const work = (): Promise<T> => this.#during(operation, start());
    const done = this.#last ? this.#last.then(work) : work();
    const end = (): void => {
      if (this.#last === ended) this.#last = null;
    };
    const ended: Promise<void> = done.then(end, end);
    this.#last = ended;
    return done;
  }
}
