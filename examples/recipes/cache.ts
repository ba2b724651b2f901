/**
 * A copy of all keys with a prefix, in the memory of a program. A watch keeps it up to date, so reads need no request.
 *
 *   const cache = new Cache(kv, "settings/");
 *   await cache.load();
 *   void cache.follow(); // ends with an error of `kv.watch`
 *   cache.entries.get("settings/color");
 */
import { type Kv, QuorateError } from "quorate/client";

export class Cache<T> {
  readonly entries = new Map<string, T>();
  /** The entries are those of the store at this revision. */
  revision = 0n;
  readonly #kv: Kv<T>;
  readonly #prefix: string;

  constructor(kv: Kv<T>, prefix: string) {
    this.#kv = kv;
    this.#prefix = prefix;
  }

  /** Reads all keys with the prefix, page by page, all at the revision of the first page. */
  async load(): Promise<void> {
    const prefix = this.#prefix;
    let page = await this.#kv.page({ prefix });
    const { revision } = page;
    const found = [...page.entries];
    while (page.continuation !== null) {
      page = await this.#kv.page({ prefix, revision, continuation: page.continuation });
      found.push(...page.entries);
    }
    this.entries.clear();
    for (const { key, value } of found) this.entries.set(key, value);
    this.revision = revision;
  }

  /**
   * Applies each change of the store to the copy, then calls `changed`. The changes of one transaction arrive one by
   * one, so for a moment the copy may have only some of them.
   */
  async follow({ signal, changed }: { signal?: AbortSignal; changed?: () => void } = {}): Promise<never> {
    for (;;) {
      try {
        const changes = this.#kv.watch({ prefix: this.#prefix, fromRevision: this.revision + 1n, signal });
        for await (const change of changes) {
          if (change.type === "put") this.entries.set(change.key, change.value);
          else this.entries.delete(change.key);
          this.revision = change.revision;
          changed?.();
        }
      } catch (error) {
        // The copy fell so far behind that the store has compacted the changes it needs.
        if (!(error instanceof QuorateError && error.code === "COMPACTED")) throw error;
        await this.load();
      }
    }
  }
}
