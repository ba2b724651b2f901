/**
 * Determines which pending requests are late, and since when (protocol sections 4.1, 5 and 8). A request is *due* from the time at
 * which a leader can be blamed for it: while instances are decided, not before its client's turn and not during its
 * debts (debts.ts).
 *
 * Invariant: a request that is late here is late at every correct replica that has it, apart from its time of arrival.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { DEBT_MS_MAX } from "../../../protocol/base/limits.ts";
import type { ClientQueue, PendingRequest } from "./client-queue.ts";

/**
 * Up to this fraction of the request timeout counts against a leader even if it may not have had the request. It is half the
 * threshold for a slow leader.
 */
export const DOUBT_SHARE = 1 / 8;
/** A forwarded request up to this size is sent to the leader whole. The leader may have to fetch a larger one. */
export const PUSHED_BYTES_MAX = 4 * 1024;
/** Maximum time that a leader is given for the requests queued ahead of a new one. */
const DRAIN_US_MAX = 10_000_000;
const OLDEST_SCAN_MAX = 1_024;
/** The longest wait for a client's turn. */
const TURN_US_MAX = 10_000_000;
/** The longest wait for a throttled client's turn, extended if serving all its requests may take longer. */
const DEBTOR_TURN_US_MAX = 60_000_000;

export class Lateness {
  readonly #arrivals: Iterable<PendingRequest>;
  readonly #clients: ReadonlyMap<Digest, ClientQueue>;
  #usPerRequest = 0;
  #decidedAtUs = 0;
  /** The *fair time*: the cost that each client would have been served so far, had all been served equally. */
  #served = 0;
  #servedAtUs = 0;

  constructor(arrivals: Iterable<PendingRequest>, clients: ReadonlyMap<Digest, ClientQueue>) {
    this.#arrivals = arrivals;
    this.#clients = clients;
  }

  dueOnArrival(arrivedUs: number, pending: number): number {
    return arrivedUs + Math.min(DRAIN_US_MAX, pending * this.#usPerRequest);
  }

  fairTimeOf(queue: ClientQueue, cost: number): number {
    return this.#served - queue.passedOver + queue.cost + cost;
  }

  decidedSince(sinceUs: number): boolean {
    return this.#decidedAtUs >= sinceUs;
  }

  decided({ requests, cost, clients }: { requests: number; cost: number; clients: number }, nowUs: number): void {
    this.#measure(requests, nowUs);
    if (cost === 0) return;
    const servedEach = cost / Math.max(1, clients);
    this.#served += servedEach;
    this.#servedAtUs = nowUs;
    for (const queue of this.#clients.values()) if (queue.paidUs > nowUs) queue.passedOver += servedEach;
  }

  #measure(requests: number, nowUs: number): void {
    const sinceUs = nowUs - this.#decidedAtUs;
    this.#decidedAtUs = nowUs;
    if (requests === 0) return;
    const usEach = Math.min(sinceUs, 1_000_000) / requests;
    this.#usPerRequest = this.#usPerRequest === 0 ? usEach : 0.8 * this.#usPerRequest + 0.2 * usEach;
  }

  /** True if a leader that had the request would have ordered it by now, however long the backlog. */
  hadTurn({ queue, fairTime }: PendingRequest): boolean {
    return this.#served - queue.passedOver >= fairTime;
  }

  dueUs(entry: PendingRequest): number {
    const { dueUs, arrivedUs, queue } = entry;
    const { paidUs, headUs } = queue;
    const turnUsMax = queue.debtor ? Math.max(DEBTOR_TURN_US_MAX, queue.count * 1_000 * DEBT_MS_MAX) : TURN_US_MAX;
    const turnUs = this.hadTurn(entry) ? dueUs : Math.min(this.#servedAtUs, arrivedUs + turnUsMax);
    // Cap the wait of the client's oldest request, because newer ones could extend the throttling indefinitely.
    return Math.max(dueUs, turnUs, queue.oldest === entry ? Math.min(paidUs, headUs + turnUsMax) : paidUs);
  }

  /** When to forward the request. Long throttling does not delay this, because forwarding blames no leader. */
  forwardUs(entry: PendingRequest): number {
    return Math.min(this.dueUs(entry), Math.max(entry.dueUs, entry.arrivedUs + TURN_US_MAX));
  }

  *waitingDueBefore(us: number): Generator<PendingRequest> {
    let left = OLDEST_SCAN_MAX;
    for (const entry of this.#arrivals) {
      if (entry.arrivedUs > us || left-- <= 0) return;
      if (entry.state === "waiting" && this.dueUs(entry) <= us) yield entry;
    }
  }

  /**
   * The earliest due time of the requests that `witnesses` replicas have; even a correct leader may fail to order the others. Time before a
   * request was forwarded counts only up to `doubtUs`.
   */
  oldestDueUs(witnesses: number, doubtUs = Number.POSITIVE_INFINITY, fetchUs?: Judging["fetchUs"]): number | null {
    let oldest: number | null = null;
    for (const entry of this.witnessed(witnesses)) {
      const dueUs = Math.max(this.dueUs(entry), (entry.witnessedUs ?? 0) - doubtUs);
      oldest = Math.min(oldest ?? Number.POSITIVE_INFINITY, dueUs + fetchTimeUs(entry, fetchUs));
    }
    return oldest;
  }

  /** When the longest-waiting client's oldest request began to wait. A correct leader serves clients in turn, oldest request first. */
  neglectedSinceUs(witnesses: number): number | null {
    let since: number | null = null;
    for (const entry of this.witnessed(witnesses)) {
      const { queue } = entry;
      if (queue.oldest !== entry) continue;
      const waitingUs = Math.max(this.dueUs(entry), queue.servedUs, entry.witnessedUs ?? 0);
      if (since === null || waitingUs < since) since = waitingUs;
    }
    return since;
  }

  /**
   * Yields the requests that `witnesses` replicas have. The scan limit ignores unseen requests and a throttled client's newer ones, which
   * wait long and would hide others.
   */
  *witnessed(witnesses: number): Generator<PendingRequest> {
    let left = OLDEST_SCAN_MAX;
    for (const entry of this.#arrivals) {
      if (left <= 0) return;
      if (entry.state === "unseen") continue;
      const { queue } = entry;
      if (!queue.debtor || queue.oldest === entry) left--;
      if (entry.state === "barred" || entry.holders.size + 1 < witnesses) continue;
      yield entry;
    }
  }
}

/**
 * When a request's wait starts to count against the leader's speed. The leader may not have had a valid copy, so time before the request
 * was forwarded counts only up to `doubtUs`, and only if it was relayed (relay.ts).
 */
export function blamedSinceUs(entry: PendingRequest, { nowUs, doubtUs, fetchUs }: Judging): number {
  const { arrivedUs, announcedUs, relayedUs, witnessedUs } = entry;
  if (announcedUs === null) return Math.max(relayedUs ?? arrivedUs, (witnessedUs ?? nowUs) - doubtUs);
  const beforeUs = Math.min(doubtUs, Math.max(0, announcedUs - (relayedUs ?? announcedUs)));
  return Math.max(announcedUs, witnessedUs ?? nowUs) - beforeUs + fetchTimeUs(entry, fetchUs);
}

function fetchTimeUs({ request: { bytes } }: PendingRequest, fetchUs: Judging["fetchUs"]): number {
  return fetchUs && bytes.length > PUSHED_BYTES_MAX ? fetchUs(bytes.length) : 0;
}

export interface Judging {
  readonly nowUs: number;
  readonly doubtUs: number;
  readonly fetchUs?: ((bytes: number) => number) | undefined;
}
