/**
 * What the queue remembers about batches that reached their bound on work (protocol section 8, "Deferred requests").
 *
 * Invariants
 * 1. A deferred request counts as not ordered. It waits again with its age, its FORWARDs and its backstop.
 * 2. From then on only its execution removes it. Otherwise a leader could hide it from all deadlines, by having it
 *    decided and deferred in every batch.
 * 3. An account whose requests were all deferred goes before every account that this happened to later.
 * 4. A leader cannot propose a request again before execution has deferred it, so it is not slow or late until then.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { BATCH_REQUESTS_MAX } from "../../../protocol/base/limits.ts";
import type { ClientQueue, PendingRequest } from "./client-queue.ts";
import { keepNewest } from "./holders.ts";

const AWAITED_MAX = 2 * BATCH_REQUESTS_MAX;

interface Unqueued {
  /** The client has sent the request to this replica. */
  asked: boolean;
  /** A member has forwarded it. */
  offered: boolean;
}

/** The requests that were decided before this replica received them. It takes no copy until they are executed. */
export class DecidedUnseen {
  readonly #requests = new Map<Digest, Unqueued>();
  /** Deferred requests of which a copy was turned away. The next copy is taken, whatever is decided (invariant 2). */
  readonly #awaited = new Set<Digest>();

  get size(): number {
    return this.#requests.size;
  }

  get(digest: Digest): Unqueued | undefined {
    return this.#requests.get(digest);
  }

  awaits(digest: Digest): boolean {
    return this.#awaited.size > 0 && this.#awaited.has(digest);
  }

  decided(digest: Digest): void {
    if (this.awaits(digest) || this.#requests.has(digest)) return;
    this.#requests.set(digest, { asked: false, offered: false });
  }

  executed(digest: Digest, isDeferred: boolean): void {
    const { asked, offered } = this.#requests.get(digest) ?? {};
    this.#requests.delete(digest);
    const wasAwaited = this.#awaited.size > 0 && this.#awaited.delete(digest);
    if (isDeferred && (asked || offered || wasAwaited)) keepNewest(this.#awaited.add(digest), AWAITED_MAX);
  }
}

/** For invariant 4. Infinite while it awaits execution, apart from `judged` batches whose proposal is in question. */
export function proposableSinceUs({ decisions, returnedUs }: PendingRequest, judged = 0): number {
  return decisions > judged ? Number.POSITIVE_INFINITY : returnedUs;
}

/** A deferred request goes before those that arrived at the same time, as it did in its batch. */
export function byArrival(a: PendingRequest, b: PendingRequest): number {
  return a.arrivedUs - b.arrivedUs || Number(b.deferred) - Number(a.deferred);
}

/** Sorts a batch for invariant 3. Execution never defers the first request, so every account gets its turn. */
export function putPassedOverFirst(taken: PendingRequest[]): void {
  if (!taken.some(({ queue }) => queue.passedOverUs !== null)) return;
  const sinceUs = ({ passedOverUs }: ClientQueue): number => passedOverUs ?? Number.MAX_SAFE_INTEGER;
  taken.sort((a, b) => sinceUs(a.queue) - sinceUs(b.queue));
}
