/**
 * How fast and reliable each member has been as a leader, with rotating leaders (protocol section 5, "Rotating
 * leaders"). These local observations only decide when a STOP is sent, so they cannot break agreement.
 *
 * Invariants
 * 1. A leader is compared with the *other* leaders, so neither it nor f faulty members can stretch the allowed times.
 * 2. Delays add up, and fast instances reduce the sum. However a leader spreads its delays, it is replaced once the sum
 *    exceeds its budget.
 * 3. A member that has not been measured counts as fast. So a leader whose batches are slow is replaced until f others
 *    have shown that theirs are too, and cannot keep its turn by being the only one with large batches.
 * 4. At most f members are on probation: those that failed last. So some correct members get the full timeouts.
 */

import { evictOldest } from "../../../protocol/base/eviction.ts";
import { REQUEST_BYTES_MAX } from "../../../protocol/base/limits.ts";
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
/**
 * Batches are compared only within a size class, whose sizes differ by at most this factor. A small batch's time per
 * byte is mostly latency, and a traffic shaper lets it pass at full speed.
 */
const CLASS_RATIO = 4;
/** Links that were slow once excuse a leader for this long. Links that stay slow cost f leader changes in this time. */
const MEASURED_KEPT_US = 600_000_000;
/** Probation lasts until the member has led `rotation` instances, but at least this many. */
const PROBATION_INSTANCES_MIN = 100;

/** The transfer time per byte of each leader's recent batches of one size class. */
class LinkPaces {
  readonly #paces = new Map<ReplicaId, { usPerByte: number[]; readonly atUs: number }>();

  add(leader: ReplicaId, usPerByte: number, atUs: number): void {
    const earlier = this.#paces.get(leader)?.usPerByte ?? [];
    this.#paces.set(leader, { usPerByte: [...earlier, usPerByte].slice(-WINDOW), atUs });
  }

  keepNewest(leader: ReplicaId): void {
    const pace = this.#paces.get(leader);
    if (pace) pace.usPerByte = pace.usPerByte.slice(-1);
  }

  /**
   * By the f-th slowest other leader. A faulty leader has at most f-1 accomplices, so a correct member is at least that
   * slow.
   */
  allowedUsPerByte(leader: ReplicaId, { f, nowUs }: { readonly f: number; readonly nowUs: number }): number {
    // There is no f-th slowest leader, and no member is assumed to be faulty, so any transfer time is excused.
    if (f === 0) return Number.MAX_VALUE;
    const compared = [...this.#paces].filter(
      ([other, { atUs }]) => other !== leader && nowUs - atUs < MEASURED_KEPT_US,
    );
    const slowestFirst = compared.flatMap(([, pace]) => lowerMedian(pace.usPerByte) ?? []).sort((a, b) => b - a);
    return TIMES_SUSTAINED * (slowestFirst[f - 1] ?? 0);
  }
}

/** The largest size in the class of this one. */
function classBytesOf(bytes: number): number {
  let classBytes = 1;
  while (classBytes < bytes) classBytes *= CLASS_RATIO;
  return classBytes;
}

export class LeaderRecord {
  readonly #f: number;
  readonly #probationInstances: number;
  readonly #baseUs: number;
  readonly #times = new Map<ReplicaId, number[]>();
  /** By `classBytesOf`. */
  readonly #paces = new Map<number, LinkPaces>();
  readonly #lateUs = new Map<ReplicaId, number>();
  /** Members on probation, oldest failure first, with the instances that they have led since. */
  readonly #failed = new Map<ReplicaId, number>();
  #leaderChanged = false;
  #decidedUs = 0;
  /**
   * Until then, a correct leader may still be waiting for a large batch or request, and would miss the deadlines of
   * probation.
   */
  #congestedUntilUs = 0;

  constructor(options: { readonly f: number; readonly rotation: number; readonly requestTimeoutMs: number }) {
    this.#f = options.f;
    this.#probationInstances = Math.max(PROBATION_INSTANCES_MIN, options.rotation);
    this.#baseUs = options.requestTimeoutMs * 1_000;
  }

  get onProbation(): readonly ReplicaId[] {
    return [...this.#failed.keys()].sort((a, b) => a - b);
  }

  /** False while probation is suspended. */
  isOnProbation(leader: ReplicaId): boolean {
    return this.#failed.has(leader) && this.#decidedUs >= this.#congestedUntilUs;
  }

  led(
    { leader, requests, bytes, transferUs = 0, diskUs = 0, roundTripUs }: LedInstance,
    tookUs: number | null,
    nowUs = 0,
  ): void {
    this.#redeem(leader);
    this.#decidedUs = nowUs;
    const classBytes = classBytesOf(bytes);
    const paces = this.#paces.get(classBytes) ?? new LinkPaces();
    this.#paces.set(classBytes, paces);
    if (transferUs > 0) paces.add(leader, transferUs / bytes, nowUs);
    // The first instance after a leader change may have waited for the SYNC's batch.
    const countedUs = tookUs === null || this.#leaderChanged ? null : Math.max(0, tookUs);
    this.#leaderChanged = false;
    const comparedUs = bytes * paces.allowedUsPerByte(leader, { f: this.#f, nowUs });
    // A slow transfer is excused only as far as other leaders were slow too. Otherwise a leader whose own client writes
    // large values could keep its turn at the minimum bandwidth.
    const linksUs = Math.max(bytes * US_PER_BYTE, Math.min(transferUs, comparedUs));
    const allowedUs = this.#allowedUs(leader, roundTripUs) + requests * US_PER_REQUEST + linksUs + diskUs;
    // The leader's own client can shorten `tookUs`, by a request that the leader might have to fetch, or that was not
    // pending here.
    const judgedUs = transferUs > allowedUs ? Math.max(countedUs ?? 0, transferUs) : countedUs;
    if (judgedUs !== null)
      this.#lateUs.set(leader, Math.max(0, (this.#lateUs.get(leader) ?? 0) + judgedUs - allowedUs));
    // Even an allowed transfer now outlasts probation's deadline, so a correct leader would fail in every turn. An
    // excessive transfer suspends nothing, or a leader could lift its own probation by sending slowly.
    if (transferUs <= allowedUs && transferUs > this.#baseUs * TIMES_T.probation.decision)
      this.#congestedUntilUs = Math.max(this.#congestedUntilUs, nowUs + TIMES_SUSTAINED * transferUs);
    if (countedUs !== null) this.#times.set(leader, [...(this.#times.get(leader) ?? []), countedUs].slice(-WINDOW));
  }

  #redeem(leader: ReplicaId): void {
    const since = this.#failed.get(leader);
    if (since === undefined) return;
    if (since + 1 >= this.#probationInstances) this.#failed.delete(leader);
    else this.#failed.set(leader, since + 1);
  }

  failed(leader: ReplicaId): void {
    this.#leaderChanged = true;
    this.#lateUs.delete(leader);
    // If all links have become slow, the next leader must not be compared with faster times.
    for (const paces of this.#paces.values()) paces.keepNewest(leader);
    this.#failed.delete(leader);
    this.#failed.set(leader, 0);
    evictOldest(this.#failed, this.#f);
  }

  isSlow(leader: ReplicaId): boolean {
    const budgetUs = this.#baseUs * (this.isOnProbation(leader) ? TIMES_T.probation : TIMES_T).delayBudget;
    return (this.#lateUs.get(leader) ?? 0) > budgetUs;
  }

  /**
   * Judges a batch that is still in transit, if its leader failed recently. It could otherwise send one slow batch in
   * each turn.
   */
  sendsTooLong(leader: ReplicaId, sendingUs: number): boolean {
    if (!this.#failed.has(leader)) return false;
    const comparedUs = [...this.#paces].map(
      ([classBytes, paces]) => classBytes * paces.allowedUsPerByte(leader, { f: this.#f, nowUs: this.#decidedUs }),
    );
    return sendingUs > this.#allowedUs(leader, undefined) + Math.max(REQUEST_BYTES_MAX * US_PER_BYTE, ...comparedUs);
  }

  #allowedUs(leader: ReplicaId, roundTripUs: LedInstance["roundTripUs"]): number {
    const compared = [...this.#times].filter(([other, times]) => other !== leader && times.length >= WINDOW);
    const paceUs = lowerMedian(compared.flatMap(([, times]) => lowerMedian(times) ?? []));
    // No other leader has been measured yet. Without the round trip, a correct but distant leader would count as slow.
    if (paceUs === null) {
      const expectedUs = INSTANCE_ROUND_TRIPS * (roundTripUs?.() ?? 0);
      return Math.max(this.#baseUs * TIMES_T.instanceUncompared, TIMES_SUSTAINED * expectedUs);
    }
    return Math.max(this.#baseUs * TIMES_T.instanceMin, TIMES_SUSTAINED * paceUs);
  }
}
