/**
 * The proven changes for one call of `Kv.watch`. Below level 6 the replicas cannot send stamps, and no change has one.
 * So a watch that requests stamps starts without them, and checks the level before it delivers changes.
 */
import { SINCE } from "../../protocol/base/levels.ts";
import type { CallOptions } from "../base/kv-types.ts";
import type { QuorumListener } from "../base/quorum-news.ts";
import type { Proven } from "../watch/proof.ts";
import type { Wanted } from "../watch/stream.ts";
import type { Subscription } from "../watch/watches.ts";
import type { Commands } from "./commands.ts";
import { levelOf } from "./history.ts";

/** A shorter lag is usually cured by another sender, and is not reported. */
const REPORTED_LAG_MS = 5_000;

export async function hasStamps(commands: Commands, options: CallOptions): Promise<boolean> {
  return (await levelOf(commands, { ...options, consistency: "linearizable" })) >= SINCE.stamps;
}

export class WatchSource {
  readonly #commands: Commands;
  readonly #wanted: Wanted;
  readonly #ended = new AbortController();
  #subscription: Subscription;
  #after: number;
  #awaitsStamps: boolean;
  #onLag: ((lagMs: number) => void) | null = null;

  /** `awaitsStamps`: stamps are wanted, but the cluster is still below level 6. */
  constructor(commands: Commands, wanted: Wanted, { after, awaitsStamps }: { after: number; awaitsStamps: boolean }) {
    this.#commands = commands;
    this.#wanted = wanted;
    this.#after = after;
    this.#awaitsStamps = awaitsStamps;
    this.#subscription = commands.service.watch(awaitsStamps ? { ...wanted, stamps: false } : wanted, after);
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
    this.#onLag = (lagMs) => {
      if (!isBehind && lagMs < REPORTED_LAG_MS) return;
      isBehind = lagMs > 0;
      try {
        listener(lagMs);
      } catch (error) {
        this.end(error);
      }
    };
    this.#subscription.onLag(this.#onLag);
  }

  async next(): Promise<Proven> {
    const proven = await this.#subscription.feed.next();
    if (this.#awaitsStamps && proven.changes.length > 0 && (await this.#isRaised())) {
      this.#awaitsStamps = false;
      this.#subscription.close();
      this.#subscription = this.#commands.service.watch(this.#wanted, this.#after, this.#subscription.news);
      if (this.#onLag) this.#subscription.onLag(this.#onLag);
      return this.#subscription.feed.next();
    }
    this.#after = proven.upTo;
    return proven;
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

  async #isRaised(): Promise<boolean> {
    const { signal } = this.#ended;
    try {
      return await hasStamps(this.#commands, { timeoutMs: Number.POSITIVE_INFINITY, signal });
    } finally {
      signal.throwIfAborted();
    }
  }
}
