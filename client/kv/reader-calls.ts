/** The methods of `Kv` that present the keys below a prefix as a whole: as a cache, as folders, or by revision. */

import { cancellable } from "../base/cancelling.ts";
import { guardAsync, guardSync } from "../base/entrance.ts";
import type { Child, Entry, KeyEntry, ListOptions, Shared } from "../base/kv-types.ts";
import { Cache } from "../cache/cache.ts";
import type { CacheOptions } from "../cache/cache-types.ts";
import { listChildren } from "../commands/list.ts";
import { beginWatch, watchRevisions } from "../commands/watch.ts";
import type { RevisionChanges, WatchOptions } from "../commands/watch-types.ts";
import type { KvParts } from "./kv-parts.ts";
import { ASYNC_READER_CALLS, SYNC_READER_CALLS } from "./kv-signatures.ts";
import { PartyCalls } from "./party-calls.ts";

/** The methods of `Kv` for applications that read many keys. */
export abstract class ReaderCalls<T> extends PartyCalls {
  readonly #parts: KvParts<T>;

  /** @internal */
  constructor(parts: KvParts<T>) {
    super(parts as KvParts<unknown>);
    this.#parts = parts;
  }

  /**
   * Loads a prefix or a range into memory, and keeps it up to date until it is closed.
   * @throws QuorateError CACHE_FULL, and the errors of `Kv.page`
   * @example
   * ```ts
   * await using settings = await kv.cache({ prefix: "settings/" });
   * await settings.waitFor((await kv.put("settings/color", "red")).revision);
   * console.log(settings.get("settings/color")?.value);
   * ```
   */
  async cache(options: Shared<CacheOptions> = {}): Promise<Cache<T>> {
    return Cache.open(this.#parts.commands, this.#parts.scope, options);
  }

  /**
   * Lists one level below a prefix, in key order and at one revision. Keys with a further delimiter are combined into
   * folders. A request returns up to 10,000 children, whatever the folders contain.
   * @throws the errors of `Kv.page`, during the iteration
   * @example
   * ```ts
   * for await (const child of kv.list({ prefix: "u/" })) console.log(child.type, child.key);
   * ```
   */
  list(options: ListOptions & { keysOnly: true }): AsyncGenerator<Child<KeyEntry>, void, undefined>;
  list(options?: ListOptions & { keysOnly?: false | undefined }): AsyncGenerator<Child<Entry<T>>, void, undefined>;
  list(options?: ListOptions): AsyncGenerator<Child<KeyEntry | Entry<T>>, void, undefined>;
  list(options: ListOptions = {}): AsyncGenerator<Child<KeyEntry | Entry<T>>, void, undefined> {
    const { commands, scope } = this.#parts;
    return cancellable(options.signal, (signal) => listChildren(commands, scope, { ...options, signal }));
  }

  /**
   * Like `Kv.watch`, but returns all changes of a revision together. After a restart, continue from the last `revision`
   * plus one.
   * @throws the errors of `Kv.watch`
   * @example
   * ```ts
   * for await (const { revision, changes } of kv.watchRevisions({ prefix: "u/" })) console.log(revision, changes.length);
   * ```
   */
  watchRevisions<const O extends WatchOptions = Record<never, never>>(
    options?: O,
  ): AsyncGenerator<RevisionChanges<T, O>, void, undefined> {
    const { commands, scope } = this.#parts;
    const given = options as O;
    const begun = beginWatch(commands, scope, given);
    return cancellable(given.signal, (signal) => watchRevisions(commands, scope, { ...given, signal }, begun));
  }
}
guardAsync(ReaderCalls.prototype, ASYNC_READER_CALLS);
guardSync(ReaderCalls.prototype, SYNC_READER_CALLS);
