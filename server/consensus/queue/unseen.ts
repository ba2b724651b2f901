/**
 * *Unseen* requests: those that too few other members have, in cautious mode (protocol section 4, "Cautious mode").
 *
 * Invariant: they never crowd out other requests. They have their own limits, beyond which the account with the most loses its
 * oldest, and do not count for a client's share.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { UNSEEN_BYTES_MAX, UNSEEN_MAX } from "../../../protocol/base/limits.ts";
import type { PendingRequest } from "./client-queue.ts";

/** Limits on the requests forwarded at one time. */
const FORWARDED_PER_CLIENT_MAX = 8;
const FORWARDED_MAX = 32;
const FORWARDED_BYTES_MAX = 512 * 1024;

export class Unseen {
  /** How many members must have a request, including this replica. */
  needed = 1;
  readonly #entries = new Set<PendingRequest>();
  #bytes = 0;

  get size(): number {
    return this.#entries.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  covers({ had }: PendingRequest): boolean {
    return had.size + 1 < this.needed;
  }

  add(entry: PendingRequest): void {
    this.#entries.add(entry);
    this.#bytes += entry.request.bytes.length;
  }

  delete(entry: PendingRequest): void {
    if (this.#entries.delete(entry)) this.#bytes -= entry.request.bytes.length;
  }

  get surplus(): PendingRequest | undefined {
    const tooMany = this.#entries.size > UNSEEN_MAX;
    if (!tooMany && this.#bytes <= UNSEEN_BYTES_MAX) return undefined;
    const amountOf = ({ queue }: PendingRequest): number => (tooMany ? queue.count - queue.seen : queue.cost);
    let found: PendingRequest | undefined;
    for (const entry of this.#entries) {
      // A single flood needs no scan.
      if (entry.queue.count - entry.queue.seen > this.#entries.size / 2) return entry;
      if (!found || amountOf(entry) > amountOf(found)) found = entry;
    }
    return found;
  }

  /**
   * Forwards requests sooner than overdue-requests.ts would: each once, newest first.
   * Under overload, forwards only resent requests, because the other members have refused the rest.
   */
  toForward(nowUs: number, { beforeUs, crowded }: { beforeUs: number; crowded: boolean }): PendingRequest[] {
    const found: PendingRequest[] = [];
    const ofClient = new Map<Digest, number>();
    let bytes = 0;
    for (const entry of [...this.#entries].reverse()) {
      if (entry.arrivedUs > beforeUs || entry.forwardedUs !== Number.NEGATIVE_INFINITY) continue;
      if (crowded && !entry.asked) continue;
      const { account } = entry.queue;
      const forwarded = ofClient.get(account) ?? 0;
      if (forwarded >= FORWARDED_PER_CLIENT_MAX) continue;
      bytes += entry.request.bytes.length;
      if (found.length >= FORWARDED_MAX || (found.length > 0 && bytes > FORWARDED_BYTES_MAX)) break;
      ofClient.set(account, forwarded + 1);
      entry.forwardedUs = nowUs;
      entry.announcedUs ??= nowUs;
      found.push(entry);
    }
    return found;
  }
}
