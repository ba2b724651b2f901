/**
 * Locks and elections (docs/internals/store.md, "Locks and elections"). Each contender puts a key with a lease below
 * `name/`. The keys form a queue by createRevision: the first has the lock, and each other one waits until the key
 * before it is deleted. The createRevision is also the fencing token.
 *
 * Safety does not depend on time: a suspended client may believe that it still has the lock, so every write that needs
 * it must check `held`.
 */

import { guardAsync, optionsOf } from "../base/entrance.ts";
import { DEADLINE, KEPT_VALUE } from "../base/kinds.ts";
import type { WriteOptions } from "../base/kv-types.ts";
import type { Lease } from "../base/lease.ts";
import type { QuorumListener } from "../base/quorum-news.ts";
import type { Condition } from "../commands/txn-types.ts";

/** Options of `Kv.lock`, `Kv.tryLock` and `Kv.elect`. */
export interface LockOptions {
  /** Stops waiting for the lock, with ABORTED. */
  readonly signal?: AbortSignal | undefined;
  /** Stops waiting with TIMEOUT after this many milliseconds. By default, `lock` and `elect` wait for ever. */
  readonly timeoutMs?: number | undefined;
  /**
   * When this lease ends, the lock is lost. By default the lock gets its own lease with a 30-second TTL, which is
   * released with it.
   */
  readonly lease?: Lease;
  /**
   * Called when the quorum is lost while the call waits, and when it returns. If this function throws, the call rejects
   * with the error.
   */
  readonly onQuorum?: QuorumListener | undefined;
}

/** A contender's entry in a lock's queue. */
export interface QueueEntry {
  /** The full key, including any namespace prefix. */
  readonly key: Uint8Array;
  readonly lease: Lease;
  /** True if the lease was created for this entry alone. */
  readonly ownLease: boolean;
}

/** @internal */
export type Holding = ConstructorParameters<typeof Lock>;

/**
 * A lock that this client holds.
 * @example
 * ```ts
 * await using lock = await kv.lock("reports");
 * const { succeeded } = await kv.txn().if(lock.held).do(op.put("last-report", "42")).commit();
 * if (!succeeded) console.log("somebody else has the lock by now");
 * ```
 */
export class Lock implements AsyncDisposable {
  /**
   * The fencing token: each new holder gets a higher one. External systems should reject a token below the highest they
   * have seen.
   */
  readonly fencingNumber: bigint;
  /** This condition is true as long as this client has the lock. Use it in every transaction that needs the lock. */
  readonly held: Condition<never>;
  /**
   * Aborts at `release`, and within a second when the lock is taken away. Without a quorum it aborts before the lease
   * can end; see `Lease.signal`. It also aborts if this client loses its rights or the cluster is replaced. Its
   * `reason` is a `QuorateError` that names the cause.
   */
  readonly signal: AbortSignal;
  readonly #lease: Lease;
  readonly #release: () => Promise<void>;

  /** @internal Use `kv.lock()`. */
  constructor(
    { key, lease }: QueueEntry,
    fencingNumber: bigint,
    release: () => Promise<void>,
    signal: AbortSignal = lease.signal,
  ) {
    this.fencingNumber = fencingNumber;
    // A key stays in its queue until it is deleted, so its createRevision is all that a guard must compare.
    this.held = { of: key, whole: true, target: "createRevision", relation: "=", operand: fencingNumber };
    this.signal = signal;
    this.#lease = lease;
    this.#release = release;
  }

  /** @internal */
  toJSON(): object {
    return { fencingNumber: `${this.fencingNumber}` };
  }

  /** @internal @see Lease.safeUntil */
  get safeUntil(): number {
    return this.#lease.safeUntil;
  }

  /**
   * Releases the lock, so that the next waiter acquires it.
   * @throws the errors of `Kv.delete`. The SDK then keeps retrying until the lock is free or its lease ends.
   * @example
   * ```ts
   * await lock.release();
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

/**
 * An election that this client has won. It is a lock, and other clients can read its value to find out who the leader
 * is.
 */
export class Leadership<T = unknown> extends Lock {
  readonly #proclaim: (value: never, options: WriteOptions) => Promise<void>;

  /** @internal Use `kv.elect()`. */
  constructor(holding: Holding, proclaim: (value: T, options: WriteOptions) => Promise<void>) {
    super(...holding);
    this.#proclaim = proclaim;
  }

  /**
   * Changes the value that `kv.leader` returns. The leader keeps its place and its fencing token.
   * @throws ConflictError CONFLICT if this client no longer leads. Other errors are those of `Kv.put`.
   * @example
   * ```ts
   * await leadership.proclaim("node-1:8080");
   * ```
   */
  proclaim(value: T, options: WriteOptions = {}): Promise<void> {
    return this.#proclaim(value as never, options);
  }

  /**
   * Gives up the leadership. The next candidate becomes leader.
   * @throws the errors of `Lock.release`
   * @example
   * ```ts
   * await leadership.resign();
   * ```
   */
  resign(): Promise<void> {
    return this.release();
  }
}
guardAsync(Leadership.prototype, { proclaim: { value: KEPT_VALUE, options: optionsOf({ deadlineMs: DEADLINE }) } });
