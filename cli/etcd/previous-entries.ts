/**
 * Finds the entry that a key had before a change. Many programs ask for these previous entries in their watches. So the API server keeps
 * the newest entries from its watches in memory, and reads only the others from the cluster. Invariant: an entry from memory is exactly the
 * one before the change. To check this, the API server compares the versions: each put raises the version of the key by one. The entry
 * before a deletion always comes from the cluster.
 */
import { keepable, latin1 } from "../../protocol/base/bytes.ts";
import type { StoreEntry, WireChange } from "../../protocol/store/store-commands.ts";

const KEPT_BYTES_MAX = 16 * 1024 * 1024;
/** The approximate memory that an entry needs, without key and value. */
const ENTRY_BYTES = 256;

export class PreviousEntries {
  readonly #read: (key: Uint8Array, revision: number) => Promise<StoreEntry | null>;
  /** The newest known entry of each key. The entries that were changed last are at the end. */
  readonly #entries = new Map<string, StoreEntry>();
  #bytes = 0;

  /** `read` returns an entry as it was at a revision. */
  constructor(read: (key: Uint8Array, revision: number) => Promise<StoreEntry | null>) {
    this.#read = read;
  }

  /** Returns the entry that a change replaced or deleted, or null if the change created the key. @throws QuorateError */
  async before(change: WireChange): Promise<StoreEntry | null> {
    const { key, revision, version, createRevision } = change;
    const known = this.#replace(change);
    if (version === 1) return null;
    if (known?.createRevision === createRevision && known.version === version - 1) return known;
    return await this.#read(key, revision - 1);
  }

  /** Keeps the entry that the change has written. Returns the entry that was known before. */
  #replace({ revision, ...written }: WireChange): StoreEntry | undefined {
    const name = latin1(written.key);
    const known = this.#entries.get(name);
    if (known) this.#forget(name, known);
    if (written.version > 0) {
      // The key and the value may be small parts of a large answer. Without `keepable`, they would keep the whole answer in memory.
      const entry = {
        ...written,
        key: keepable(written.key),
        value: written.value && keepable(written.value),
        modRevision: revision,
      };
      this.#entries.set(name, entry);
      this.#bytes += bytesOf(entry);
    }
    for (const [oldest, entry] of this.#entries) {
      if (this.#bytes <= KEPT_BYTES_MAX) break;
      this.#forget(oldest, entry);
    }
    return known;
  }

  #forget(name: string, entry: StoreEntry): void {
    this.#entries.delete(name);
    this.#bytes -= bytesOf(entry);
  }
}

function bytesOf({ key, value }: StoreEntry): number {
  return ENTRY_BYTES + key.length + (value?.length ?? 0);
}
