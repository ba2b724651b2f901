/**
 * Admission control and load shedding (protocol section 8, "Admission"). The queue holds what the cluster can serve in
 * at most 1 s at its recent pace. So accepted requests are answered in time, and others are refused at once.
 *
 * Invariants
 * 1. A client that uses at most a quarter of its share of the queue is accepted, whatever the others want.
 * 2. The queue is bounded by the time that serving it takes, not by memory alone.
 * 3. As far as possible only a request's bytes decide whether it is accepted, so that the replicas decide alike. A
 *    request that only some accept would wait there in vain.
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
  RESULTS_PACE,
} from "../../../protocol/base/limits.ts";

/** Smoothing windows, in instances, for the throughput and the shortest duration. */
const SMOOTHED_OVER = 8;
const SHORTEST_KEPT = 4_096;
/** The target queue fill at the end of an instance. */
const FILL_AIM = 0.75;
/** After each instance, `shed` changes by this factor times the distance from `FILL_AIM`. */
const SHED_GAIN = 0.1;
const SHED_MAX = 0.98;
/** A client that uses at most this fraction of its share is never shed. */
const SHED_ABOVE = 0.25;
const FASTEST_KEPT = 512;
/** One of c clients may lengthen an instance by 1/c of the shortest recent duration, but at least by this fraction. */
const LONGER_BY_MIN = 1 / 8;

export function requestCost(bytes: number, commands: number): number {
  return REQUEST_COST + commands * COMMAND_COST + Math.ceil(bytes / BYTES_PER_COST);
}

export interface Applicant {
  readonly cost: number;
  readonly count: number;
  /** The approximate fraction of the client's new requests to refuse. */
  readonly shed: number;
  readonly wanted: number;
  readonly lot: number;
  /** The client claims that this is its session's only unfinished request. */
  readonly lone?: boolean;
  readonly total: number;
  /** Number of clients with pending requests, including this one. */
  readonly clients: number;
}

export class Admission {
  /** Exponentially weighted sums over recent instances, like `#us`, `#instances` and `#requests`. */
  #cost = 0;
  #us = 0;
  #shortestUs = Number.POSITIVE_INFINITY;
  #instances = 0;
  #requests = 0;
  #fastest = 0;
  #decidedAtUs = 0;
  /**
   * True if requests were waiting after the last decision. Otherwise the time until the next one includes idle time.
   */
  #backlog = false;

  /**
   * Throughput in cost per microsecond. A ratio of sums, because decisions come in bursts that would inflate a mean of
   * ratios.
   */
  get #pace(): number {
    return this.#us === 0 ? 0 : this.#cost / this.#us;
  }

  /**
   * The total cost that may be pending. A few requests always fit, or the leader would run dry after each batch of
   * large ones.
   */
  get capacity(): number {
    if (this.#us === 0) return QUEUE_COST_START;
    const us = Math.min(QUEUE_US_MAX, Math.max(QUEUE_US_MIN, 2 * this.#shortestUs));
    return Math.max(QUEUE_COST_MIN, this.#averageRequests(QUEUE_REQUESTS_MIN), us * this.#pace);
  }

  /**
   * The cost that is divided among the clients. It may exceed `capacity`, because batches serve clients round-robin.
   */
  get #shared(): number {
    return this.#us === 0 ? QUEUE_COST_START : Math.max(this.capacity, this.#averageRequests(QUEUE_SHARED_REQUESTS));
  }

  /** The cost of `count` average requests, capped at what is served in `QUEUE_US_MAX`. */
  #averageRequests(count: number): number {
    return Math.min(QUEUE_US_MAX * this.#pace, (count * this.#cost) / this.#requests);
  }

  /**
   * The cost that one client may add to a batch when the others need less. Bounded, because all wait for the whole
   * batch.
   */
  extra(clients: number): number {
    const longerBy = Math.max(LONGER_BY_MIN, 1 / clients);
    // Use the shortest duration: with the mean, a client that slows instances would raise its own allowance.
    const us = Number.isFinite(this.#shortestUs) ? this.#shortestUs : 0;
    return Math.max(BATCH_COST_EACH_MIN, longerBy * this.#fastest * us);
  }

  /** The cost of these bytes, capped at the work that fits in the shortest recent instance. */
  costWithinInstance(bytes: number): number {
    return Math.min(bytes / BYTES_PER_COST, (this.#shortestUs / 1_000) * RESULTS_PACE);
  }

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
    // Ignore the first few instances, which may all have been decided in one burst.
    if (this.#instances >= SMOOTHED_OVER / 2) {
      this.#fastest = Math.max(this.#pace, this.#fastest * (1 - 1 / FASTEST_KEPT));
    }
  }

  /** Runs before the decided requests leave the queue. */
  shedNext({ cost, shed, total, clients }: Pick<Applicant, "cost" | "shed" | "total" | "clients">): number {
    const fill = Math.min(1, total / this.capacity, (cost * clients) / this.#shared);
    return Math.min(SHED_MAX, Math.max(0, shed + SHED_GAIN * (fill - FILL_AIM)));
  }

  admits({ wanted, lot, lone, cost, count, shed, total, clients }: Applicant): boolean {
    const share = this.#shared / clients;
    if (cost + wanted <= SHED_ABOVE * share) return true;
    const { capacity } = this;
    // A client's only request is accepted whatever it costs, unless the queue is far above its capacity.
    if (count === 0) return total <= capacity || total + wanted <= QUEUE_CROWDED_MAX * capacity;
    // A session with only one request in flight cannot slow down, so refusing it would only cause more work.
    if (lone && total + wanted <= QUEUE_CROWDED_BY_SESSIONS_MAX * capacity) return true;
    // Shed by lot before the queue is full, so that all replicas refuse the same requests (invariant 3).
    if (lot < shed) return false;
    // A client may exceed its share only while the others leave room.
    return cost + wanted <= share || total + wanted <= capacity;
  }
}

/**
 * A request's pseudorandom number in [0, 1) for load shedding, equal at all replicas. It hashes (FNV-1a) the session
 * and sequence number (`Glance.nameHash`) and the time interval (`round`), so a retry gets a new number.
 */
export function lotOf(nameHash: number, round: number): number {
  let hash = Math.imul(nameHash ^ (round & 0xffff), 0x0100_0193);
  // Mixes the last bytes into the high bits.
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b_3c6d);
  return ((hash ^ (hash >>> 12)) >>> 0) / 0x1_0000_0000;
}
