/**
 * Pending requests that too few other members have, while this replica is cautious (protocol section 4, "Cautious leaders").
 *
 * Invariant: these requests never take room from other requests. Their number and size have separate limits. When a limit is reached, the
 * oldest request is dropped. When this replica computes each client's share of the queue (admission.ts), it ignores these requests.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { UNSEEN_BYTES_MAX, UNSEEN_MAX } from "../../../protocol/base/limits.ts";
import type { PendingRequest } from "./client-queue.ts";

/** At most this many requests of one client are forwarded together. */
const FORWARDED_PER_CLIENT_MAX = 8;
/** At most this many requests of all clients are forwarded together. */
const FORWARDED_MAX = 32;
/** At most this many bytes of requests are forwarded together. */
const FORWARDED_BYTES_MAX = 512 * 1024;

export class Unseen {
  /**
   * A batch takes a request only if at least this many members have it, this replica included. If this is 1, no other member needs to have
   * the request.
   */
  needed = 1;
  /** The pending requests that too few other members have, in order of arrival. */
  readonly #entries = new Set<PendingRequest>();
  #bytes = 0;

  get size(): number {
    return this.#entries.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns true if too few members have this request. */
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

  /** The request that must be dropped because too many requests are stored. Undefined if none must be dropped. */
  get surplus(): PendingRequest | undefined {
    const full = this.#entries.size > UNSEEN_MAX || this.#bytes > UNSEEN_BYTES_MAX;
    return full ? this.#entries.values().next().value : undefined;
  }

  /**
   * Returns the requests that arrived before `beforeUs` and must be forwarded, and marks them as forwarded. Each request is forwarded once.
   * The newest requests come first, so that old ones cannot delay them. While this replica refuses requests of clients, it forwards only
   * requests that a client sent again, because other members have refused the rest, too.
   */
  toForward(nowUs: number, { beforeUs, crowded }: { beforeUs: number; crowded: boolean }): PendingRequest[] {
    const found: PendingRequest[] = [];
    const ofClient = new Map<Digest, number>();
    let bytes = 0;
    for (const entry of [...this.#entries].reverse()) {
      if (entry.arrivedUs > beforeUs || entry.forwardedUs !== Number.NEGATIVE_INFINITY) continue;
      if (crowded && !entry.asked) continue;
      const { client, bytes: encoded } = entry.request;
      const forwarded = ofClient.get(client) ?? 0;
      if (forwarded >= FORWARDED_PER_CLIENT_MAX) continue;
      bytes += encoded.length;
      if (found.length >= FORWARDED_MAX || (found.length > 0 && bytes > FORWARDED_BYTES_MAX)) break;
      ofClient.set(client, forwarded + 1);
      entry.forwardedUs = nowUs;
      found.push(entry);
    }
    return found;
  }
}
