/** The holder's side of a lease. The code in leases/ grants and renews it. */

/** The id of a lease: 16 hexadecimal digits. */
export type LeaseId = string;

export interface KeptLease {
  readonly id: LeaseId;
  readonly seconds: number;
  /** When the lease counts as lost unless it is renewed, on the monotonic clock. */
  safeUntil: number;
  readonly over: AbortController;
}

/**
 * A lease. The `Kv` object that created the lease renews it until `release` is called. Keys that are put with this
 * lease exist only as long as the lease.
 * @example
 * ```ts
 * await using lease = await kv.lease(60);
 * await kv.put("workers/7", "ready", { lease });
 * lease.signal.addEventListener("abort", () => console.log("the key may be gone"));
 * ```
 */
export class Lease implements AsyncDisposable {
  readonly id: LeaseId;
  /** The lease's TTL in seconds. Each renewal resets it. */
  readonly seconds: number;
  /**
   * Aborts with a `QuorateError` when the lease has ended, or may have expired because no renewal succeeded in time. A
   * suspended program learns this too late, so protect writes with a condition: see `Lock.held`.
   */
  readonly signal: AbortSignal;
  readonly #kept: KeptLease;
  readonly #release: () => Promise<void>;

  /** @internal Use `kv.lease()`. */
  constructor(kept: KeptLease, release: () => Promise<void>) {
    const { id, seconds, over } = kept;
    this.#kept = kept;
    this.id = id;
    this.seconds = seconds;
    this.signal = over.signal;
    this.#release = release;
  }

  /** @internal @see KeptLease.safeUntil */
  get safeUntil(): number {
    return this.#kept.safeUntil;
  }

  /**
   * Ends the lease, which deletes its keys. If this fails, the lease expires, because the client stops renewing it.
   * @throws the errors of `Kv.put`
   * @example
   * ```ts
   * await lease.release();
   * ```
   */
  release(): Promise<void> {
    return this.#release();
  }

  /** Like `release`, but never rejects. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#release().catch(() => undefined);
  }
}
