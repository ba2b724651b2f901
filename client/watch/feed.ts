/**
 * A queue of proven changes. A watch writes to it, and the caller's loop reads from it (docs/internals/store.md, "Watches"). Invariants: 1. Every
 * change that was put in is returned once and in order. 2. With `FEED_BYTES_MAX` bytes the feed is full. The watch then asks for no further
 * changes until the feed has been read.
 */
import type { WireChange } from "../../protocol/store/store-commands.ts";
import { bytesOf, type Proven } from "./proof.ts";

const FEED_BYTES_MAX = 4 * 1024 * 1024;

export class Feed {
  readonly #onRead: () => void;
  #changes: WireChange[] = [];
  #bytes = 0;
  /** The feed contains all changes up to this revision. This is null if there is nothing new to read. */
  #upTo: number | null = null;
  #end: { readonly error: unknown } | null = null;
  #wake: (() => void) | null = null;

  /** `onRead` is called when the feed has been emptied. */
  constructor(onRead: () => void) {
    this.#onRead = onRead;
  }

  /** True if the feed is full, because the caller's loop reads too slowly. */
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

  /** Ends the feed with an error. The reader gets the error after all changes in the feed, or immediately if `atOnce` is true. */
  fail(error: unknown, { atOnce = false } = {}): void {
    this.#end ??= { error };
    if (atOnce) this.#upTo = null;
    this.#wake?.();
  }

  /**
   * Waits until there is something new, and returns everything that was put in since the last call. @throws the error that `fail` received
   */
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
