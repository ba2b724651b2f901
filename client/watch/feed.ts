/**
 * The queue of proven changes between a watch and the caller's loop. Invariants:
 * 1. Every change is returned once and in order.
 * 2. Backpressure: while the feed is full, the watch asks for no further changes.
 */
import type { WireChange } from "../../protocol/store/store-commands.ts";
import { bytesOf, type Proven } from "./proof.ts";

const FEED_BYTES_MAX = 4 * 1024 * 1024;

export class Feed {
  readonly #onRead: () => void;
  #changes: WireChange[] = [];
  #bytes = 0;
  /** The feed has all changes up to this revision. Null if there is nothing new. */
  #upTo: number | null = null;
  #end: { readonly error: unknown } | null = null;
  #wake: (() => void) | null = null;

  /** `onRead` is called when the feed has been emptied. */
  constructor(onRead: () => void) {
    this.#onRead = onRead;
  }

  get full(): boolean {
    return this.#bytes >= FEED_BYTES_MAX;
  }

  put({ upTo, changes }: Proven): void {
    for (const change of changes) {
      this.#changes.push(change);
      this.#bytes += bytesOf(change);
    }
    this.#upTo = upTo;
    this.#wake?.();
  }

  /** The reader gets the error after the queued changes, unless `atOnce`. */
  fail(error: unknown, { atOnce = false } = {}): void {
    this.#end ??= { error };
    if (atOnce) this.#upTo = null;
    this.#wake?.();
  }

  /** Waits for changes or progress, and empties the feed. @throws the error of `fail` */
  async next(): Promise<Proven> {
    while (this.#upTo === null) {
      if (this.#end !== null) throw this.#end.error;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = null;
    }
    const proven = { upTo: this.#upTo, changes: this.#changes };
    this.#changes = [];
    this.#bytes = 0;
    this.#upTo = null;
    this.#onRead();
    return proven;
  }
}
