/**
 * Finds the entry that a key had before a change, for watches with `prev_kv`. A cache of the newest watched entries
 * saves most reads from the cluster; the entry before a deletion is always read.
 * Invariant: a cached entry is used only if its version directly precedes the change.
 */
import { keepable, latin1 } from "../../protocol/base/bytes.ts";
import type { StoreEntry, WireChange } from "../../protocol/store/store-commands.ts";

const KEPT_BYTES_MAX = 16 * 1024 * 1024;
/** The approximate overhead of an entry. */
const ENTRY_BYTES = 256;

export class PreviousEntries {
  readonly #read: (key: Uint8Array, revision: number) => Promise<StoreEntry | null>;
  /** Ordered by last change; the oldest is evicted first. */
  readonly #entries = new Map<string, StoreEntry>();
  #bytes = 0;

  constructor(read: (key: Uint8Array, revision: number) => Promise<StoreEntry | null>) {
    this.#read = read;
  }

  /** Null if the change created the key. @throws QuorateError */
  async before(change: WireChange): Promise<StoreEntry | null> {
    const { key, revision, version, createRevision } = change;
    const known = this.#replace(change);
    if (version === 1) return null;
    if (known?.createRevision === createRevision && known.version === version - 1) return known;
    return await this.#read(key, revision - 1);
  }

  /** Caches the written entry, and returns the one that it replaces. */
  #replace({ revision, ...written }: WireChange): StoreEntry | undefined {
    const name = latin1(written.key);
    const known = this.#entries.get(name);
    if (known) this.#forget(name, known);
    if (written.version > 0) {
      // Key and value may be slices that would pin a large answer in memory.
      const entry = {
        ...written,
        key: keepable(written.key),
        value: written.value && keepable(written.value),
        lease: keepable(written.lease),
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
