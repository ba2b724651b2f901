/**
 * How fast and reliable each member has been as a leader, with rotating leaders (protocol section 5, "Rotating leaders"). These local observations only decide when a STOP is sent, so they cannot break agreement.
 *
 * Invariants
 * 1. A leader is compared with the *other* leaders, so neither it nor f faulty members can stretch the allowed times.
 * 2. Delays add up, and fast instances reduce the sum. However a leader spreads its delays, it is replaced once the sum
 *    exceeds its budget.
 * 3. At most f members are on probation: those that failed last. So some correct members get the full timeouts.
 */

import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { LedInstance } from "../state/listener.ts";
import { lowerMedian } from "../state/median.ts";

/** A leader's pace is the median of this many instances. */
const WINDOW = 8;
/** An instance may take this many times as long as with the other leaders. */
const TIMES_SUSTAINED = 4;
/** PROPOSE, WRITE and ACCEPT. */
const INSTANCE_ROUND_TRIPS = 1.5;
/** Extra time for signatures, links and disks. */
const US_PER_REQUEST = 100;
const US_PER_BYTE = 0.06;
/** Larger batches are compared separately, because a traffic shaper lets smaller ones pass at full speed. */
const BURST_BYTES = 64 * 1024;
const MEASURED_KEPT_US = 60_000_000;
/** Probation lasts until the member has led `rotation` instances, but at least this many. */
const PROBATION_INSTANCES_MIN = 100;

/** The transfer time per byte of each leader's recent batches. */
class LinkPaces {
  readonly #paces = new Map<ReplicaId, { readonly usPerByte: number[]; readonly atUs: number }>();

  add(leader: ReplicaId, usPerByte: number, atUs: number): void {
    const earlier = this.#paces.get(leader)?.usPerByte ?? [];
    this.#paces.set(leader, { usPerByte: [...earlier, usPerByte].slice(-WINDOW), atUs });
  }

  /** If no other leader was measured recently, only the minimum bandwidth bounds the result. */
  allowedUsPerByte(leader: ReplicaId, nowUs: number): number {
    const compared = [...this.#paces].filter(
      ([other, { atUs }]) => other !== leader && nowUs - atUs < MEASURED_KEPT_US,
    );
    const usPerByte = lowerMedian(compared.flatMap(([, pace]) => lowerMedian(pace.usPerByte) ?? []));
    return usPerByte === null ? Number.MAX_VALUE : TIMES_SUSTAINED * usPerByte;
  }
}

export class LeaderRecord {
  readonly #f: number;
  readonly #probationInstances: number;
  readonly #baseUs: number;
  readonly #times = new Map<ReplicaId, number[]>();
  readonly #smallBatches = new LinkPaces();
  readonly #largeBatches = new LinkPaces();
  readonly #lateUs = new Map<ReplicaId, number>();
  /** Members on probation, oldest failure first, with the instances that they have led since. */
  readonly #failed = new Map<ReplicaId, number>();

  constructor(options: { readonly f: number; readonly rotation: number; readonly requestTimeoutMs: number }) {
    this.#f = options.f;
    this.#probationInstances = Math.max(PROBATION_INSTANCES_MIN, options.rotation);
    this.#baseUs = options.requestTimeoutMs * 1_000;
  }

  get onProbation(): readonly ReplicaId[] {
    return [...this.#failed.keys()].sort((a, b) => a - b);
  }

  isOnProbation(leader: ReplicaId): boolean {
    return this.#failed.has(leader);
  }

  led(
    { leader, requests, bytes, transferUs = 0, diskUs = 0, roundTripUs }: LedInstance,
    tookUs: number | null,
    nowUs = 0,
  ): void {
    this.#redeem(leader);
    const paces = bytes > BURST_BYTES ? this.#largeBatches : this.#smallBatches;
    if (transferUs > 0) paces.add(leader, transferUs / bytes, nowUs);
    if (tookUs === null) return;
    const linksUs = Math.max(bytes * US_PER_BYTE, Math.min(transferUs, bytes * paces.allowedUsPerByte(leader, nowUs)));
    const allowedUs = this.#allowedUs(leader, roundTripUs) + requests * US_PER_REQUEST + linksUs + diskUs;
    this.#lateUs.set(leader, Math.max(0, (this.#lateUs.get(leader) ?? 0) + tookUs - allowedUs));
    this.#times.set(leader, [...(this.#times.get(leader) ?? []), tookUs].slice(-WINDOW));
  }

  #redeem(leader: ReplicaId): void {
    const since = this.#failed.get(leader);
    if (since === undefined) return;
    if (since + 1 >= this.#probationInstances) this.#failed.delete(leader);
    else this.#failed.set(leader, since + 1);
  }

  failed(leader: ReplicaId): void {
    this.#lateUs.delete(leader);
    this.#failed.delete(leader);
    this.#failed.set(leader, 0);
    for (const oldest of this.#failed.keys()) {
      if (this.#failed.size <= this.#f) break;
      this.#failed.delete(oldest);
    }
  }

  isSlow(leader: ReplicaId): boolean {
    const budgetUs = this.#baseUs * (this.isOnProbation(leader) ? TIMES_T.probation : TIMES_T).delayBudget;
    return (this.#lateUs.get(leader) ?? 0) > budgetUs;
  }

  #allowedUs(leader: ReplicaId, roundTripUs: LedInstance["roundTripUs"]): number {
    const compared = [...this.#times].filter(([other, times]) => other !== leader && times.length >= WINDOW);
    const paceUs = lowerMedian(compared.flatMap(([, times]) => lowerMedian(times) ?? []));
    if (paceUs === null) {
      const expectedUs = INSTANCE_ROUND_TRIPS * (roundTripUs?.() ?? 0);
      return Math.max(this.#baseUs * TIMES_T.instanceUncompared, TIMES_SUSTAINED * expectedUs);
    }
    return Math.max(this.#baseUs * TIMES_T.instanceMin, TIMES_SUSTAINED * paceUs);
  }
}
