/** Reports running store operations, so that hangs are detected (server/health/disk-latency.ts). */
import type { BareStore, ByteSnapshot, Entry, StoreName } from "./byte-store.ts";

export type DiskOperation = "write" | "read" | "checkpoint" | "compaction" | "stat" | "sync";

export interface DiskObserver {
  /** Settles like `running`. */
  during<T>(operation: DiskOperation, store: StoreName | null, running: Promise<T>): Promise<T>;
  /** Observes a read that blocks the event loop. */
  blocking<T>(store: StoreName, read: () => T): T;
}

export function watchedStore(name: StoreName, store: BareStore, observer: DiskObserver): BareStore {
  const during = <T>(operation: DiskOperation, running: Promise<T>): Promise<T> =>
    observer.during(operation, name, running);
  const watchedSnapshot = (snapshot: ByteSnapshot): ByteSnapshot => ({
    async *chunks(range): AsyncIterable<readonly Entry[]> {
      const chunks = snapshot.chunks(range)[Symbol.asyncIterator]();
      try {
        for (;;) {
          const next = await during("checkpoint", chunks.next());
          if (next.done) return;
          yield next.value;
        }
      } finally {
        await chunks.return?.();
      }
    },
    close: () => snapshot.close(),
  });
  return {
    get: (key) => observer.blocking(name, () => store.get(key)),
    read: (range, limits) => during("read", store.read(range, limits)),
    write: (changes) => during("write", store.write(changes)),
    snapshot: async () => watchedSnapshot(await during("checkpoint", store.snapshot())),
    compact: (range, liveBytes) => store.compact(range, liveBytes),
    rewriteSparse: (thorough) => during("compaction", store.rewriteSparse(thorough)),
    sizeBytes: () => during("stat", store.sizeBytes()),
    present: () => during("stat", store.present()),
    rescueWrites: () => during("stat", store.rescueWrites()),
    close: () => store.close(),
  };
}
