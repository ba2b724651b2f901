/**
 * Emulates etcd's "has a leader": true while a quorum responds to the API server. Otherwise calls with `hasleader` fail
 * with "no leader", so that clients try another endpoint, or with "permission denied" if the replicas refuse the API
 * server's key.
 */
import type { Clock } from "../../client/base/ports.ts";
import { codeOf, type EtcdError, noLeader, PermissionDenied } from "./errors.ts";
import type { Store } from "./store.ts";

/**
 * How long a quorum may be silent before "no leader" is reported. Longer than a leader change, because cancelling all
 * watches is costly.
 */
export const ANSWER_MS = 5_000;
const ASK_EVERY_MS = 1_000;
const KEY_REFUSED = "the replicas refuse the client key of kv etcd; kv client list shows whether it has rights";

export class Leader {
  readonly #store: Store;
  readonly #clock: Clock;
  /** Callbacks that end the open streams that require a leader. */
  readonly #ends = new Set<() => void>();
  #isAsking = false;
  /** Remembered, because the SDK forgets a refusal while it reconnects. */
  #isRefused = false;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** @throws EtcdError if too few replicas are connected */
  require(): void {
    if (!this.#store.isConnected) throw this.#failure();
    this.#isRefused = false;
  }

  #failure(): EtcdError {
    this.#isRefused ||= this.#store.isRefused;
    return this.#isRefused ? new PermissionDenied(KEY_REFUSED) : noLeader();
  }

  /** Runs a stream, and ends it when the cluster stops answering. @throws EtcdError */
  during(signal: AbortSignal, serve: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const over = new AbortController();
    const forward = (): void => over.abort(signal.reason);
    if (signal.aborted) forward();
    signal.addEventListener("abort", forward, { once: true });
    return new Promise((resolve, reject) => {
      const end = (): void => {
        this.#ends.delete(end);
        const failure = this.#failure();
        reject(failure);
        over.abort(failure);
      };
      this.#ends.add(end);
      if (!this.#isAsking) this.#askSoon();
      serve(over.signal)
        .then(resolve, reject)
        .finally(() => this.#ends.delete(end));
    });
  }

  #askSoon(): void {
    this.#isAsking = this.#ends.size > 0;
    if (!this.#isAsking) return;
    this.#clock.after(ASK_EVERY_MS, async () => {
      try {
        if (this.#ends.size > 0) await this.#store.history({ timeoutMs: ANSWER_MS });
      } catch (error) {
        // A BUSY error shows that the cluster is responding.
        if (codeOf(error) !== "BUSY") for (const end of this.#ends) end();
      }
      this.#askSoon();
    });
  }
}
