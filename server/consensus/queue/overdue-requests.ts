/**
 * Chooses the pending requests that this replica forwards to the other members because they were not ordered in time (protocol
 * section 5, "Timer"). Some overdue requests are forgotten instead (section 8, "Admission"). If the queue is full of requests that no other
 * member has, there is no room for the requests of other clients. This file also detects that.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { isIdle, type PendingRequest } from "./client-queue.ts";
import type { Lateness } from "./lateness.ts";

/** At most this many requests of one client are forwarded together. */
const FORWARDED_PER_CLIENT_MAX = 64;
/** A request that is still pending is forwarded again after this many timeouts. The timeout is the parameter `timeoutUs` of `take`. */
const FORWARD_AGAIN_TIMEOUTS = 4;
/**
 * If no other member has a request, perhaps only this replica can check the request. This replica assumes so once the request has waited
 * for this long while other requests were served.
 */
const UNSEEN_AFTER_US = 1_000_000;

interface Parts {
  /** The pending requests, oldest first. */
  readonly arrivals: Iterable<PendingRequest>;
  readonly lateness: Lateness;
  /** Forgets a pending request. */
  readonly drop: (entry: PendingRequest) => void;
}

export class OverdueRequests {
  readonly #parts: Parts;
  /** True if a client was refused since the last call of `take`. */
  #turnedAway = false;
  /** The time at which `take` last found that a client had been refused. */
  #turnedAwayUs = Number.NEGATIVE_INFINITY;
  #crowded = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Call this when a request is refused because there is no room for it. */
  turnedAway(): void {
    this.#turnedAway = true;
  }

  /** True if this replica has refused requests of clients recently. */
  get crowded(): boolean {
    return this.#crowded;
  }

  /**
   * Returns requests that have been due for `timeoutUs`, oldest first, and marks them as forwarded now. They are forwarded again later if
   * they are still pending, because messages on a broken link are lost. While this replica refuses requests of clients, it forgets each
   * overdue request that the client did not send again. The leader has refused such a request, too, and the client does not wait for the
   * answer any more.
   */
  take(nowUs: number, timeoutUs: number, max: number): PendingRequest[] {
    if (this.#turnedAway) this.#turnedAwayUs = nowUs;
    this.#turnedAway = false;
    this.#crowded = nowUs - this.#turnedAwayUs < 2 * timeoutUs;
    const { arrivals, lateness, drop } = this.#parts;
    const late: PendingRequest[] = [];
    const ofClient = new Map<Digest, number>();
    for (const entry of arrivals) {
      if (late.length >= max) break;
      if (entry.dueUs > nowUs - timeoutUs) break;
      if (entry.state === "barred") continue;
      if (lateness.forwardUs(entry) > nowUs - timeoutUs) continue;
      if (entry.forwardedUs > nowUs - FORWARD_AGAIN_TIMEOUTS * timeoutUs) continue;
      if (this.#crowded && isIdle(entry) && entry.source === "client" && !entry.asked) {
        drop(entry);
        continue;
      }
      if (entry.state === "unseen") continue;
      const { client } = entry.request;
      const forwarded = ofClient.get(client) ?? 0;
      if (forwarded >= FORWARDED_PER_CLIENT_MAX) continue;
      ofClient.set(client, forwarded + 1);
      entry.forwardedUs = nowUs;
      entry.announcedUs ??= nowUs;
      late.push(entry);
    }
    return late;
  }

  /**
   * Returns true if this replica refuses some clients while others are served, and if most pending requests are old ones that no other
   * member has. `pending` is the number of pending requests.
   */
  mostlyUnseen(nowUs: number, pending: number): boolean {
    if (!this.#crowded) return false;
    const { arrivals, lateness } = this.#parts;
    let unseen = 0;
    for (const { arrivedUs, had } of arrivals) {
      if (arrivedUs > nowUs - UNSEEN_AFTER_US) break;
      if (had.size === 0) unseen++;
    }
    return unseen > pending / 2 && lateness.decidedSince(nowUs - UNSEEN_AFTER_US);
  }
}
