/**
 * This file bounds how many requests may wait to be ordered, and chooses the requests that the queue accepts when the bound is reached
 * (protocol section 8, "Admission"). The bound is the cost of the requests that the cluster can serve within a short time (at most
 * 1 s) at its recent pace. So accepted requests are answered in time, and clients learn immediately if a request is refused.
 *
 * Invariants
 *  1. A client that uses at most a quarter of its share of the queue is accepted, however much each other client wants.
 *  2. The queue is bounded by the time that serving it takes, not by memory alone.
 *  3. As far as possible, only the bytes of a request decide whether it is accepted. So the replicas decide alike, although each one
 *     decides alone. If only some replicas accepted a request, the request would wait at these replicas for nothing.
 */
import {
  BATCH_COST_EACH_MIN,
  BYTES_PER_COST,
  COMMAND_COST,
  QUEUE_COST_MIN,
  QUEUE_COST_START,
  QUEUE_CROWDED_BY_SESSIONS_MAX,
  QUEUE_CROWDED_MAX,
  QUEUE_REQUESTS_MIN,
  QUEUE_SHARED_REQUESTS,
  QUEUE_US_MAX,
  QUEUE_US_MIN,
  REQUEST_COST,
} from "../../../protocol/base/limits.ts";

/** The recent pace is computed from about this many instances. */
const SMOOTHED_OVER = 8;
/** The duration of the shortest recent instance is forgotten after about this many instances. */
const SHORTEST_KEPT = 4_096;
/**
 * At the end of an instance, the pending requests should fill this part of the queue's capacity. If they fill more of it, this replica
 * refuses a larger part of the new requests.
 */
const FILL_AIM = 0.75;
/**
 * `shed` is roughly the part of a client's new requests that this replica refuses. After each instance, `shed` changes by this factor times
 * the difference between the used part of the capacity and `FILL_AIM`.
 */
const SHED_GAIN = 0.1;
/** The upper bound of `shed`. */
const SHED_MAX = 0.98;
/** `shed` does not affect a client that uses at most this part of its share of the queue, the new request included. */
const SHED_ABOVE = 0.25;
/** The highest recent pace (cost of the served requests per microsecond) is forgotten after about this many instances. */
const FASTEST_KEPT = 512;
/**
 * Limits how much longer the requests of one client may make an instance. The limit is a part of the duration of the shortest recent
 * instance: 1/c with c clients, but never less than this number.
 */
const LONGER_BY_MIN = 1 / 8;

export function requestCost(bytes: number, commands: number): number {
  return REQUEST_COST + commands * COMMAND_COST + Math.ceil(bytes / BYTES_PER_COST);
}

/** The cost and the number of one client's pending requests, and which of its new requests are refused at the moment. */
export interface Standing {
  readonly cost: number;
  readonly count: number;
  /** This replica refuses the client's new requests if their `lot` (`lotOf`) is below this number. */
  readonly shed: number;
}

/** A client with a new request, and how full the queue is. */
export interface Applicant extends Standing {
  /** The cost of the new request. */
  readonly wanted: number;
  /** The number that the new request has drawn in a lottery (`lotOf`). It is the same at every replica. */
  readonly lot: number;
  /** True if the client says that the new request is the only unfinished one of its session. */
  readonly lone?: boolean;
  /** The total cost of all pending requests. */
  readonly total: number;
  /** The number of clients with pending requests, this client included. */
  readonly clients: number;
}

export class Admission {
  /** The total cost of the recent instances. The newest instances count most. */
  #cost = 0;
  /** The total time that the recent instances took, weighted in the same way as `#cost`. */
  #us = 0;
  #shortestUs = Number.POSITIVE_INFINITY;
  /** The number of the recent instances and the number of their requests, weighted in the same way as `#cost`. */
  #instances = 0;
  #requests = 0;
  #fastest = 0;
  #decidedAtUs = 0;
  /**
   * True if requests still waited after the last decision. If none waited, the cluster was idle for a while after that decision, so the
   * time until the next decision does not count for the pace.
   */
  #backlog = false;

  /**
   * Cost per microsecond: the total cost of the recent instances, divided by the total time that they took. The mean pace of the single
   * instances would be wrong. If several processes share a processor, decisions come in bursts. Then an instance that is decided directly
   * after another one would seem a thousand times as fast.
   */
  get #pace(): number {
    return this.#us === 0 ? 0 : this.#cost / this.#us;
  }

  /**
   * The total cost of the requests that may wait. There is always room for a few requests, even if they are large. Otherwise the leader
   * would have no requests left after each batch of large ones.
   */
  get capacity(): number {
    if (this.#us === 0) return QUEUE_COST_START;
    const us = Math.min(QUEUE_US_MAX, Math.max(QUEUE_US_MIN, 2 * this.#shortestUs));
    return Math.max(QUEUE_COST_MIN, this.#averageRequests(QUEUE_REQUESTS_MIN), us * this.#pace);
  }

  /**
   * The total cost that is divided equally among the clients. It may be higher than `capacity`: a client that uses at most its share does
   * not make the others wait longer, because each batch serves all clients in turn.
   */
  get #shared(): number {
    return this.#us === 0 ? QUEUE_COST_START : Math.max(this.capacity, this.#averageRequests(QUEUE_SHARED_REQUESTS));
  }

  /** The cost of this many requests of average cost, but at most the cost that is served in `QUEUE_US_MAX`. */
  #averageRequests(count: number): number {
    return Math.min(QUEUE_US_MAX * this.#pace, (count * this.#cost) / this.#requests);
  }

  /**
   * The cost that one of `clients` clients may put into a batch if the others want less. This cost is bounded because all clients wait for
   * the whole batch.
   */
  extra(clients: number): number {
    const longerBy = Math.max(LONGER_BY_MIN, 1 / clients);
    // This uses the shortest instance, not the mean. Otherwise a client that makes instances longer would be allowed to make them even
    // longer.
    const us = Number.isFinite(this.#shortestUs) ? this.#shortestUs : 0;
    return Math.max(BATCH_COST_EACH_MIN, longerBy * this.#fastest * us);
  }

  /** Call this when an instance is decided. Its cost and duration change the recent pace. `backlog` is true if requests still wait. */
  decided(instance: { cost: number; requests: number; backlog: boolean; nowUs: number }): void {
    const { cost, requests, backlog, nowUs } = instance;
    const sinceUs = nowUs - this.#decidedAtUs;
    if (this.#backlog && cost > 0 && sinceUs > 0) this.#measure(cost, requests, sinceUs);
    this.#decidedAtUs = nowUs;
    this.#backlog = backlog;
  }

  #measure(cost: number, requests: number, sinceUs: number): void {
    const kept = 1 - 1 / SMOOTHED_OVER;
    this.#cost = this.#cost * kept + cost;
    this.#us = this.#us * kept + sinceUs;
    this.#instances = this.#instances * kept + 1;
    this.#requests = this.#requests * kept + requests;
    const shortest = Math.min(this.#shortestUs, sinceUs);
    this.#shortestUs = shortest + (sinceUs - shortest) / SHORTEST_KEPT;
    // The highest pace is not measured in the first few instances, because they may all have been decided at nearly the same time
    // (`#pace`).
    if (this.#instances >= SMOOTHED_OVER / 2) {
      this.#fastest = Math.max(this.#pace, this.#fastest * (1 - 1 / FASTEST_KEPT));
    }
  }

  /**
   * Returns the new `shed` of a client, which is roughly the part of its new requests that this replica refuses. Call this when an instance
   * ends, before the decided requests leave the queue.
   */
  shedNext({ cost, shed, total, clients }: Pick<Applicant, "cost" | "shed" | "total" | "clients">): number {
    const fill = Math.min(1, total / this.capacity, (cost * clients) / this.#shared);
    return Math.min(SHED_MAX, Math.max(0, shed + SHED_GAIN * (fill - FILL_AIM)));
  }

  admits({ wanted, lot, lone, cost, count, shed, total, clients }: Applicant): boolean {
    const { capacity } = this;
    // If a client has no pending requests, its new request is accepted, even if this request alone costs more than the whole capacity.
    // There is one exception: the requests of the other clients already cost more than the capacity, and together with the new request they
    // would cost more than `QUEUE_CROWDED_MAX` times the capacity.
    if (count === 0) return total <= capacity || total + wanted <= QUEUE_CROWDED_MAX * capacity;
    // A session that waits for each answer cannot send less, so a refusal would only cause more work.
    if (lone && total + wanted <= QUEUE_CROWDED_BY_SESSIONS_MAX * capacity) return true;
    const share = this.#shared / clients;
    if (cost + wanted <= SHED_ABOVE * share) return true;
    if (lot < shed) return false;
    return cost + wanted <= share || total + wanted <= capacity;
  }
}

/**
 * Returns the number that a request draws in a lottery: at least 0, and below 1. It is the FNV-1a hash of `name`, the bytes that name the
 * request's session and sequence, and of `round`, the number of the present time interval. So the same request draws another number in the
 * next interval.
 */
export function lotOf(name: Uint8Array, round: number): number {
  let hash = 0x811c_9dc5;
  for (const byte of name) hash = Math.imul(hash ^ byte, 0x0100_0193);
  hash = Math.imul(hash ^ (round & 0xffff), 0x0100_0193);
  // So far, the last bytes have hardly changed the high bits of the hash. The next two lines correct that.
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b_3c6d);
  return ((hash ^ (hash >>> 12)) >>> 0) / 0x1_0000_0000;
}
