/** The proven changes for one call of `Kv.watch`, or for a cache. */
import type { QuorumListener } from "../base/quorum-news.ts";
import type { Proven } from "../watch/proof.ts";
import type { Wanted } from "../watch/stream.ts";
import type { Subscription } from "../watch/watches.ts";
import type { Commands } from "./commands.ts";

/** A shorter lag is usually cured by another sender, and is not reported. */
const REPORTED_LAG_MS = 5_000;

export class WatchSource {
  readonly #ended = new AbortController();
  readonly #subscription: Subscription;

  constructor(commands: Commands, wanted: Wanted, after: number) {
    this.#subscription = commands.service.watch(wanted, after);
  }

  /** Aborts with the error that `end` was given. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Like `ServiceProxy.onQuorum`, but the quorum must also serve this watch. */
  onQuorum(listener: QuorumListener): () => void {
    return this.#subscription.news.listen(listener);
  }

  /** See `WatchOptions.onLag`. */
  onLag(listener: (lagMs: number) => void): void {
    let isBehind = false;
    this.#subscription.onLag((lagMs) => {
      if (!isBehind && lagMs < REPORTED_LAG_MS) return;
      isBehind = lagMs > 0;
      try {
        listener(lagMs);
      } catch (error) {
        this.end(error);
      }
    });
  }

  next(): Promise<Proven> {
    return this.#subscription.feed.next();
  }

  /** Makes `next` throw the error, and cancels the watch at once, in case `next` is never called. */
  end(error: unknown): void {
    this.#ended.abort(error);
    this.#subscription.feed.fail(error, { atOnce: true });
    this.close();
  }

  close(): void {
    this.#subscription.close();
  }
}
