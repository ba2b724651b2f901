/**
 * Decides which pending requests are late, and since when (protocol sections 4.1, 5 and 8). All clients are served equally. So as
 * long as instances are decided, no leader is blamed for a request before it is the turn of its client. The same holds while the client has
 * *debts*: then it must wait because its last results were large (debts.ts).
 *
 * Invariant: if a request is late at this replica, it is late at every correct replica that has it, apart from differences in its time of
 * arrival.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { DEBT_MS_MAX } from "../../../protocol/base/limits.ts";
import type { ClientQueue, PendingRequest } from "./client-queue.ts";

/**
 * When a request arrives, the leader first gets time to serve the requests that already wait. It gets at most this many microseconds for
 * that.
 */
const DRAIN_US_MAX = 10_000_000;
/** To find the oldest request for which a leader can be blamed, at most this many pending requests are checked. */
const OLDEST_SCAN_MAX = 1_024;
/**
 * A client with more pending requests than others has to wait for its turn. After this long, the leader can be blamed for the delay
 * nevertheless.
 */
const TURN_US_MAX = 10_000_000;
/**
 * The same bound as `TURN_US_MAX`, but for a client that must wait because of large results. The bound is higher if serving all pending
 * requests of the client may take longer.
 */
const DEBTOR_TURN_US_MAX = 60_000_000;

export class Lateness {
  /** The pending requests, oldest first. */
  readonly #arrivals: Iterable<PendingRequest>;
  readonly #clients: ReadonlyMap<Digest, ClientQueue>;
  /** The time that one request takes at the recent pace, in microseconds. */
  #usPerRequest = 0;
  #decidedAtUs = 0;
  /**
   * The *fair time*: the cost of the requests of each client that the cluster would have served so far, if it had served all clients
   * equally.
   */
  #served = 0;
  #servedAtUs = 0;

  constructor(arrivals: Iterable<PendingRequest>, clients: ReadonlyMap<Digest, ClientQueue>) {
    this.#arrivals = arrivals;
    this.#clients = clients;
  }

  /**
   * Returns the time from which the leader can be blamed for a delay of a request that arrives when `pending` others wait. This is the time
   * of arrival plus the time that these others take at the recent pace (at most `DRAIN_US_MAX`).
   */
  dueOnArrival(arrivedUs: number, pending: number): number {
    return arrivedUs + Math.min(DRAIN_US_MAX, pending * this.#usPerRequest);
  }

  /** Returns the *fair time* (`#served`) at which it is the turn of a new request of this client. `cost` is the cost of the new request. */
  fairTimeOf(queue: ClientQueue, cost: number): number {
    return this.#served - queue.passedOver + queue.cost + cost;
  }

  decidedSince(sinceUs: number): boolean {
    return this.#decidedAtUs >= sinceUs;
  }

  /**
   * Call this when a batch is decided. `clients` is the number of clients that had pending requests. The *fair time* (`#served`) rises by
   * the cost of the batch divided by this number.
   */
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

  /**
   * Returns the time since which a request has been due. While instances are decided, a request is due only when two things have happened:
   * it was the turn of its client, and the client does not have to wait any more because of large results (debts.ts).
   */
  dueUs(entry: PendingRequest): number {
    const { dueUs, fairTime, arrivedUs, request } = entry;
    const queue = this.#clients.get(request.client);
    if (!queue) return dueUs;
    const { passedOver, paidUs, headUs } = queue;
    const turnUsMax = queue.debtor ? Math.max(DEBTOR_TURN_US_MAX, queue.count * 1_000 * DEBT_MS_MAX) : TURN_US_MAX;
    const turnUs = this.#served - passedOver >= fairTime ? dueUs : Math.min(this.#servedAtUs, arrivedUs + turnUsMax);
    // Other requests of the same client may be served first, and the client may have to wait again because of their results. So the wait of
    // the client's oldest request has a bound of its own.
    return Math.max(dueUs, turnUs, queue.oldest === entry ? Math.min(paidUs, headUs + turnUsMax) : paidUs);
  }

  /**
   * Returns the time that decides when this request is forwarded to all members. This is the time at which the request is due, or
   * `TURN_US_MAX` after its arrival if that is earlier. So all members get the request soon, even if its client must wait for longer
   * because of large results. Forwarding a request blames no leader.
   */
  forwardUs(entry: PendingRequest): number {
    return Math.min(this.dueUs(entry), Math.max(entry.dueUs, entry.arrivedUs + TURN_US_MAX));
  }

  /** Yields the oldest requests that a batch could take, and that were due at this time. */
  *waitingDueBefore(us: number): Generator<PendingRequest> {
    let left = OLDEST_SCAN_MAX;
    for (const entry of this.#arrivals) {
      if (entry.arrivedUs > us || left-- <= 0) return;
      if (entry.state === "waiting" && this.dueUs(entry) <= us) yield entry;
    }
  }

  /**
   * Returns since when a request has been due. If there are several requests, the earliest time counts. Returns null if there is none. A
   * request is ignored if fewer than `witnesses` replicas have it, this one included. Perhaps too few correct replicas would vote for such
   * a request. Then even a correct leader could not get it ordered, so no leader is blamed for it.
   */
  oldestDueUs(witnesses: number): number | null {
    let oldest: number | null = null;
    for (const entry of this.#witnessed(witnesses)) {
      const dueUs = this.dueUs(entry);
      if (oldest === null || dueUs < oldest) oldest = dueUs;
    }
    return oldest;
  }

  /**
   * Returns since when a client has waited for the leader to serve it. If several clients wait, the earliest time counts. Returns null if
   * there is none. A client is ignored if fewer than `witnesses` replicas have its oldest request. A correct leader serves the clients in
   * turn, and takes the oldest request of each client first.
   */
  neglectedSinceUs(witnesses: number): number | null {
    let since: number | null = null;
    for (const entry of this.#witnessed(witnesses)) {
      const queue = this.#clients.get(entry.request.client);
      if (queue?.oldest !== entry) continue;
      const waitingUs = Math.max(this.dueUs(entry), queue.servedUs);
      if (since === null || waitingUs < since) since = waitingUs;
    }
    return since;
  }

  /**
   * Yields the oldest requests that `witnesses` replicas have. It checks at most `OLDEST_SCAN_MAX` requests. Two kinds of requests do not
   * count towards this limit, because they wait for a long time and would hide others: unseen requests, and the requests of a client that
   * must wait because of large results, except for its oldest one.
   */
  *#witnessed(witnesses: number): Generator<PendingRequest> {
    let left = OLDEST_SCAN_MAX;
    for (const entry of this.#arrivals) {
      if (left <= 0) return;
      if (entry.state === "unseen") continue;
      const queue = this.#clients.get(entry.request.client);
      if (!queue?.debtor || queue.oldest === entry) left--;
      if (entry.state === "barred" || entry.holders.size + 1 < witnesses) continue;
      yield entry;
    }
  }
}

/**
 * Returns since when the leader is to blame that a request waits, for the judgement of its speed. The leader may not have had the request:
 * its client decides who gets it, and for whom its MACs are right. So at most `doubtUs` count from before enough members had forwarded it.
 * Nothing of that time counts if this replica had to forward it without having relayed it, which excuses a slow leader once in each period
 * of relaying (relay.ts).
 */
export function blamedSinceUs(entry: PendingRequest, { nowUs, doubtUs }: Judging): number {
  const { arrivedUs, announcedUs, relayedUs, witnessedUs } = entry;
  if (announcedUs === null) return Math.max(relayedUs ?? arrivedUs, (witnessedUs ?? nowUs) - doubtUs);
  const beforeUs = Math.min(doubtUs, Math.max(0, announcedUs - (relayedUs ?? announcedUs)));
  return Math.max(announcedUs, witnessedUs ?? nowUs) - beforeUs;
}

export interface Judging {
  readonly nowUs: number;
  readonly doubtUs: number;
}
