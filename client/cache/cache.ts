/**
 * A live local copy of a range. Invariants:
 * 1. Whenever the program runs, the cache has the valid entries of the store at `revision`, which never decreases.
 * 2. Listeners get every difference between two such states once, in order.
 * 3. A cache that has ended answers no read, so it cannot stay out of date unnoticed.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { WireChange } from "../../protocol/store/store-commands.ts";
import { countOf, numberOf, timeoutOf } from "../base/arguments.ts";
import { aborted, onAbort } from "../base/cancelling.ts";
import type { CallOptions, Entry } from "../base/kv-types.ts";
import { levelTooLow } from "../base/results.ts";
import { emitWarning } from "../base/warning.ts";
import type { Commands } from "../commands/commands.ts";
import { withWriter } from "../commands/decoding.ts";
import { levelOf } from "../commands/history.ts";
import { needsStamps } from "../commands/invalid.ts";
import { pageReader } from "../commands/ranges.ts";
import type { Scope } from "../commands/scope.ts";
import { WatchSource } from "../commands/watch-source.ts";
import type { CacheChange, CacheListener, CacheOptions, StaleListener } from "./cache-types.ts";
import { Contents } from "./contents.ts";

const MAX_BYTES = 1024 ** 3;
/** A watch reports revisions without changes only every 10 seconds. After this delay, `waitFor` asks for them. */
const ASK_AFTER_MS = 100;

const isCompacted = (error: unknown): boolean => error instanceof QuorateError && error.code === "COMPACTED";

/**
 * A copy of a range in memory, which a watch keeps up to date. It always shows the store at one revision, so never half of a transaction.
 * It continues after an outage, and loads the range again after a compaction. After `close()` or a permanent `error`, reads throw.
 */
export class Cache<T> implements Iterable<Entry<T>>, AsyncDisposable, Disposable {
  readonly #commands: Commands;
  readonly #scope: Scope<T>;
  readonly #options: CacheOptions;
  readonly #ended = new AbortController();
  /** Without `T`, so that a `Kv<string>` is also a `Kv<unknown>`. */
  readonly #changeListeners = new Set<CacheListener<never>>();
  readonly #staleListeners = new Set<StaleListener>();
  readonly #waiters = new Set<() => void>();
  #contents: Contents<T>;
  #revision = 0;
  /** Set while the cache may be out of date. Each loss gets a new object, which outdates earlier attempts to catch up. */
  #stale: object | null = null;
  #isAsking = false;

  private constructor(commands: Commands, scope: Scope<T>, options: CacheOptions) {
    const { onInvalid = "skip" } = options;
    this.#commands = commands;
    this.#scope = scope;
    this.#options = {
      ...options,
      onInvalid: typeof onInvalid === "function" ? (each) => tell([onInvalid], each) : onInvalid,
    };
    this.#contents = this.#newContents();
  }

  /** @internal Use `Kv.cache()`. */
  static async open<T>(commands: Commands, scope: Scope<T>, options: CacheOptions): Promise<Cache<T>> {
    const cache = new Cache(commands, scope, options);
    const { signal, timeoutMs } = options;
    const [level] = await Promise.all([
      levelOf(commands, { signal, timeoutMs, consistency: "linearizable" }),
      cache.#load({ signal, timeoutMs }),
    ]);
    if (level < SINCE.store) throw levelTooLow(SINCE.store);
    void cache
      .#follow(level < SINCE.stamps)
      .catch(async (error: unknown) => cache.#end(await withWriter(commands, scope, error, {})));
    return cache;
  }

  /** The store revision that the cache shows. */
  get revision(): bigint {
    return BigInt(this.#revision);
  }

  /** True from 2 seconds after the loss of the quorum until the cache has caught up, during a reload, and after its end. */
  get stale(): boolean {
    return this.#stale !== null;
  }

  /** What has ended the cache: CLOSED, CACHE_FULL, or an error of `Kv.watch`. Null while it runs. */
  get error(): Error | null {
    return this.#ended.signal.reason ?? null;
  }

  /** The number of keys. */
  get size(): number {
    return this.#held.size;
  }

  /** Returns the entry, or null if the key is absent, invalid or outside the range. Do not modify the value. */
  get(key: string): Entry<T> | null {
    return this.#held.get(key)?.entry ?? null;
  }

  /** Iterates over the entries of the current revision, in no particular order. Later changes do not affect the iteration. */
  [Symbol.iterator](): Iterator<Entry<T>> {
    return Array.from(this.#held.values(), ({ entry }) => entry)[Symbol.iterator]();
  }

  /** Adds a listener for changes, and returns the function that removes it. If a listener throws, the cache emits a warning and continues. */
  onChange(listener: CacheListener<T>): () => void {
    this.#changeListeners.add(listener);
    return () => this.#changeListeners.delete(listener);
  }

  /** Adds a listener for changes of `stale`, and returns the function that removes it. It is also called when an error ends the cache. */
  onStale(listener: StaleListener): () => void {
    this.#staleListeners.add(listener);
    return () => this.#staleListeners.delete(listener);
  }

  /**
   * Waits until the cache has reached a revision, such as that of your own write. `timeoutMs` defaults to that of the connection.
   * @throws QuorateError TIMEOUT, ABORTED, and the cache's `error`
   */
  async waitFor(revision: bigint, options: CallOptions = {}): Promise<void> {
    const wanted = numberOf(revision);
    const { clock, service } = this.#commands;
    const { signal, timeoutMs = service.polling.timeoutMs } = options;
    const timeoutAt = clock.monotonicMs() + timeoutOf(timeoutMs);
    for (let askAt = clock.monotonicMs() + ASK_AFTER_MS; ; ) {
      this.#ended.signal.throwIfAborted();
      if (this.#revision >= wanted) return;
      if (signal?.aborted) throw aborted(signal);
      const now = clock.monotonicMs();
      if (now >= timeoutAt)
        throw new QuorateError("TIMEOUT", `the cache is at revision ${this.#revision}, not yet at ${wanted}`);
      if (now >= askAt) {
        void this.#askForProgress();
        askAt = now + 10 * ASK_AFTER_MS;
      }
      await this.#nextEvent(Math.min(askAt, timeoutAt) - now, signal);
    }
  }

  /** Stops the watch and frees the entries. `using` and `await using` call this, too. */
  close(): void {
    this.#staleListeners.clear();
    this.#end(new QuorateError("CLOSED", "the cache is closed"));
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  get #held(): Contents<T>["held"] {
    this.#ended.signal.throwIfAborted();
    return this.#contents.held;
  }

  get #patiently(): CallOptions {
    return { signal: this.#ended.signal, timeoutMs: Number.POSITIVE_INFINITY };
  }

  #newContents(): Contents<T> {
    const { stamps, onInvalid, maxBytes = MAX_BYTES } = this.#options;
    return new Contents(this.#scope, { stamps, onInvalid }, countOf(maxBytes, "maxBytes"));
  }

  #reader(call: CallOptions): ReturnType<typeof pageReader> {
    const { prefix, from, to, stamps, onInvalid } = this.#options;
    return pageReader(this.#commands, this.#scope, {
      prefix,
      from,
      to,
      stamps,
      onInvalid,
      ...call,
      consistency: "linearizable",
    });
  }

  async #load(call: CallOptions): Promise<void> {
    const contents = this.#newContents();
    const read = this.#reader(call);
    try {
      let page = await read({});
      for (;;) {
        // The replicas read the next page while this one is decoded.
        const next = page.continuation === null ? null : read({ continuation: page.continuation });
        next?.catch(() => undefined);
        if (next) await new Promise<void>((resolve) => this.#commands.clock.turnEnd(resolve));
        contents.load(page.entries);
        if (!next) break;
        page = await next;
      }
      this.#ended.signal.throwIfAborted();
      const changes = this.#changeListeners.size > 0 ? contents.differencesFrom(this.#contents) : [];
      this.#contents = contents;
      this.#advance(Number(page.revision), changes);
    } catch (error) {
      if (isCompacted(error)) return this.#load(call);
      throw await withWriter(this.#commands, this.#scope, error, call);
    }
  }

  async #follow(isBelowStamps: boolean): Promise<never> {
    const { signal } = this.#ended;
    const stamps = needsStamps(this.#options);
    onAbort(
      signal,
      this.#commands.service.onQuorum((reached, why) => (reached ? this.#catchUp() : this.#lose(why))),
    );
    for (;;) {
      const source = this.#watch({ stamps, keysOnly: false }, stamps && isBelowStamps);
      const forget = onAbort(signal, () => source.end(signal.reason));
      try {
        for (;;) this.#apply(await source.next());
      } catch (error) {
        if (!isCompacted(error)) throw error;
      } finally {
        forget();
        source.close();
      }
      this.#lose("the missed changes were compacted, so the cache is loading all keys again");
      await this.#load(this.#patiently);
      this.#catchUp();
    }
  }

  #watch(wanted: { stamps: boolean; keysOnly: boolean }, awaitsStamps = false): WatchSource {
    const all = { ranges: [this.#scope.range(this.#options)], puts: true, deletes: true, ...wanted };
    return new WatchSource(this.#commands, all, { after: this.#revision, awaitsStamps });
  }

  #apply({ upTo, changes }: { upTo: number; changes: readonly WireChange[] }): void {
    for (let start = 0, end = 0; start < changes.length; start = end) {
      const { revision } = changes[start] as WireChange;
      while (changes[end]?.revision === revision) end++;
      this.#ended.signal.throwIfAborted();
      this.#advance(revision, this.#contents.apply(changes.slice(start, end)));
    }
    this.#advance(upTo, []);
  }

  #advance(revision: number, changes: readonly CacheChange<T>[]): void {
    this.#revision = Math.max(this.#revision, revision);
    if (changes.length > 0) tell(this.#changeListeners, changes as CacheChange<never>[], this.revision);
    for (const wake of this.#waiters) wake();
  }

  /** A new watch reports its progress at once. If it reports no change, the entries are also those of that revision. */
  async #askForProgress(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    let source: WatchSource | undefined;
    const forget = onAbort(this.#ended.signal, () => source?.end(this.error));
    try {
      source = this.#watch({ stamps: false, keysOnly: true });
      const { upTo, changes } = await source.next();
      const first = changes.find(({ revision }) => revision > this.#revision);
      this.#advance(first ? first.revision - 1 : upTo, []);
    } catch {
      // The cache's own watch reports errors.
    } finally {
      forget();
      source?.close();
      this.#isAsking = false;
    }
  }

  #nextEvent(ms: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiters.delete(wake);
        timer.cancel();
        forget();
        resolve();
      };
      const timer = this.#commands.clock.after(ms, wake);
      const forget = onAbort(signal, wake);
      this.#waiters.add(wake);
    });
  }

  #lose(why: string): void {
    const wasStale = this.stale;
    this.#stale = {};
    if (!wasStale || this.error) tell(this.#staleListeners, true, why);
  }

  /** The cache is current again when it has reached a revision that was read after the loss. */
  #catchUp(): void {
    const loss = this.#stale;
    if (loss === null) return;
    const caughtUp = async (): Promise<void> => {
      const { revision } = await this.#reader(this.#patiently)({ limit: 1, keysOnly: true });
      await this.waitFor(revision, this.#patiently);
      if (this.#stale !== loss) return;
      this.#stale = null;
      tell(this.#staleListeners, false, "the cache has caught up");
    };
    caughtUp().catch((error: unknown) => this.#end(error));
  }

  #end(error: unknown): void {
    if (this.#ended.signal.aborted) return;
    this.#ended.abort(error);
    this.#contents = this.#newContents();
    this.#lose(error instanceof Error ? error.message : String(error));
    this.#advance(0, []);
  }
}

function tell<A extends unknown[]>(listeners: Iterable<(...values: A) => void>, ...values: A): void {
  const warn = (error: unknown): void => emitWarning(`a listener of a cache has failed: ${error}`);
  for (const listener of [...listeners]) {
    try {
      void Promise.resolve(listener(...values)).catch(warn);
    } catch (error) {
      warn(error);
    }
  }
}
