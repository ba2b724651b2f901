/**
 * Notifies callers that wait without a timeout when the quorum is lost and when it returns (docs/internals/store.md,
 * "Waiting").
 */

/**
 * Called with false and the reason when the client has had no quorum for 2 seconds, and with true when it has one
 * again.
 */
export type QuorumListener = (reached: boolean, why: string) => void;

/** Wraps a caller's listener so that its errors go to `fail`. */
export function guarded(listener: QuorumListener | undefined, fail: (error: unknown) => void): QuorumListener {
  return (reached, why) => {
    try {
      listener?.(reached, why);
    } catch (error) {
      fail(error);
    }
  };
}

/** Shorter outages are usually harmless reconnects, and are not reported. */
const LOST_MS = 2_000;

export class QuorumNews {
  readonly #listeners = new Set<{ readonly tell: QuorumListener; reached: boolean }>();
  #lackedMs = 0;
  /** Why there is no quorum; null until the outage has lasted `LOST_MS`. */
  #why: string | null = null;

  /** If the quorum is lost already, the listener is called at once. Returns the function that removes it. */
  listen(tell: QuorumListener): () => void {
    const listener = { tell, reached: this.#why === null };
    this.#listeners.add(listener);
    if (this.#why !== null) tell(false, this.#why);
    return () => void this.#listeners.delete(listener);
  }

  /** The same state, without listeners. */
  copy(): QuorumNews {
    const copy = new QuorumNews();
    copy.#lackedMs = this.#lackedMs;
    copy.#why = this.#why;
    return copy;
  }

  /** Advances the outage timer by `stepMs`. `why` is null while there is a quorum. */
  look(stepMs: number, why: string | null): void {
    const wasLost = this.#why !== null;
    this.#lackedMs = why === null ? 0 : this.#lackedMs + stepMs;
    this.#why = this.#lackedMs > LOST_MS ? why : null;
    const reached = this.#why === null;
    if (reached !== wasLost) return;
    for (const listener of this.#listeners) {
      if (listener.reached === reached) continue;
      listener.reached = reached;
      listener.tell(reached, why ?? "");
    }
  }
}
