/**
 * This file decides when the leader proposes a batch, and what the batch contains (protocol section 4.1). If the cluster is idle,
 * the leader proposes a request immediately. Under load it waits for more requests, so that there are fewer and larger instances. Clients
 * that got their answers together send their next requests at about the same time. So the leader waits until most of the sessions, and most
 * of the clients, of the last two batches have sent requests again. The leader waits at most twice the duration of the last instance, so
 * that the latency does not grow too much. It waits up to four times this duration while such waits fill the batches, unless the replicas
 * lead in turn: then the other replicas blame a leader whose instances take much longer than usual (leader-record.ts).
 *
 * The request queue takes requests from all clients in turn.
 */

import { FOUNDING_LEVEL, SPEED_LEVEL } from "../../../protocol/base/levels.ts";
import { reconfigures, upgradeIn } from "../../../protocol/ordering/administration.ts";
import { BATCH_REQUEST_HEADER_BYTES, type Batch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { ConsensusOptions } from "../state/contract.ts";
import { lowerMedian } from "../state/median.ts";
import { Founding, type Taken } from "./founding.ts";
import { Returning } from "./returning.ts";

/**
 * The leader waits at most this many times the duration of the last instance. The number grows by `WAIT_STEP` with each full
 * batch, and becomes smaller by `WAIT_STEP` with each batch that is not full after the wait.
 */
const WAIT_INSTANCES_MIN = 2;
const WAIT_INSTANCES_MAX = 4;
const WAIT_STEP = 0.25;
/** One client may come later than the others by this part of an instance. */
const LATE_SHARE = 1 / 4;
const RETURNS_KEPT = 7;

export class Batching {
  readonly #queue: RequestQueue;
  readonly #founding: Founding;
  readonly #options: ConsensusOptions;
  readonly #waitInstancesMax: number;
  readonly #returning: Returning;
  /** How long after the last decision all clients but one were back; null while they are not. */
  #othersBackUs: number | null = null;
  /** How long clients took to come back for the last batches. */
  #backUs: number[] = [];
  #decidedUs = 0;
  #proposedUs = 0;
  #instanceUs = 0;
  #waitInstances = WAIT_INSTANCES_MIN;
  #emptyWanted = false;

  /** `rotation` is that of the view; 0 means that the leader does not change without a reason. */
  constructor(queue: RequestQueue, options: ConsensusOptions, rotation: number, founding = new Founding([], 0)) {
    this.#queue = queue;
    this.#returning = new Returning(queue);
    this.#founding = founding;
    this.#options = options;
    this.#waitInstancesMax = rotation > 0 ? WAIT_INSTANCES_MIN : WAIT_INSTANCES_MAX;
  }

  /**
   * After this call, the leader proposes a batch even if no request waits. For example, a member that abstains needs more decided instances
   * before it can vote again.
   */
  wantEmpty(): void {
    this.#emptyWanted = true;
  }

  /**
   * Call this when another regency begins. The duration of earlier instances is forgotten, because the pace of the new leader is not known
   * yet.
   */
  forget(): void {
    this.#founding.leaderChanged();
    this.#proposedUs = 0;
    this.#instanceUs = 0;
  }

  /**
   * Call this when an instance is decided. If this replica proposed the instance, its duration limits how long the leader waits for more
   * requests before the next batch.
   */
  decided(requests: readonly Request[], nowUs: number): void {
    this.#founding.decided(requests);
    this.#returning.decided(requests);
    this.#decidedUs = nowUs;
    this.#othersBackUs = null;
    this.#instanceUs = this.#proposedUs === 0 ? 0 : nowUs - this.#proposedUs;
    // Another leader's batch was decided. That is as good as the empty batch that was wanted from this replica.
    if (this.#proposedUs === 0) this.#emptyWanted = false;
    this.#proposedUs = 0;
  }

  /** Returns the time at which this replica should propose a batch; 0 means immediately. Returns null if there is nothing to propose. */
  due(nowUs: number, sinceUs: number): number | null {
    if (this.#founding.waits) return 0;
    const readyUs = this.#queue.readyUs(nowUs);
    if (readyUs === null || readyUs > nowUs) return this.#emptyWanted ? 0 : readyUs;
    if (this.#returning.back) return 0;
    if (this.#othersBackUs === null && this.#returning.backButOne) this.#othersBackUs = nowUs - sinceUs;
    const untilUs = sinceUs + Math.min(this.#longestWaitUs, this.#waitForOneUs);
    return nowUs < untilUs ? untilUs : 0;
  }

  get #longestWaitUs(): number {
    return Math.min(this.#waitInstances * this.#instanceUs, this.#options.batchWaitUs);
  }

  /** One client gets little more time than clients usually need. Otherwise all others would write at its pace. */
  get #waitForOneUs(): number {
    if (this.#othersBackUs === null) return Number.POSITIVE_INFINITY;
    return Math.max(this.#othersBackUs, lowerMedian(this.#backUs) ?? 0) + LATE_SHARE * this.#instanceUs;
  }

  #measureReturn(nowUs: number): void {
    const othersUs = this.#othersBackUs ?? 0;
    const allUs = nowUs - this.#decidedUs;
    // One client must not move the usual time, neither by coming early nor by coming a little later each time.
    const usualUs = this.#returning.back ? Math.min(allUs, lowerMedian(this.#backUs) ?? 0) : 0;
    // Requests that were there at the decision say nothing about the time that a client needs to come back.
    const backUs = othersUs > LATE_SHARE * this.#instanceUs ? Math.max(othersUs, usualUs) : allUs;
    this.#backUs.push(Math.min(backUs, this.#longestWaitUs));
    if (this.#backUs.length > RETURNS_KEPT) this.#backUs.shift();
  }

  /** Returns the batch for this instance and timestamp, its requests, and their envelopes in the same order. `level` is that of the instance. */
  take(at: Pick<Batch, "instance" | "timestampMs" | "elapsedMs">, nowUs: number, level = FOUNDING_LEVEL): Taken {
    this.#emptyWanted = false;
    this.#proposedUs = nowUs;
    this.#measureReturn(nowUs);
    const waitInstances = this.#waitInstances + (this.#returning.back ? WAIT_STEP : -WAIT_STEP);
    this.#waitInstances = Math.min(Math.max(waitInstances, WAIT_INSTANCES_MIN), this.#waitInstancesMax);
    const first = this.#founding.take(at);
    if (first) return first;
    const entries = this.#queue.take({
      requestsMax: this.#options.batchRequestsMax,
      bytesMax: this.#options.batchBytesMax,
      overheadBytes: BATCH_REQUEST_HEADER_BYTES,
      nowUs,
      timestampMs: at.timestampMs,
    });
    const requests = entries.map((entry) => entry.request);
    const batch = encodeBatch({
      requests: requests.map((request) => request.bytes),
      upgrades: requests.some((request) => upgradeIn(request) !== null),
      outlined: level >= SPEED_LEVEL && !requests.some(reconfigures),
      ...at,
    });
    return { batch, requests, envelopes: entries.map((entry) => entry.envelope) };
  }
}
