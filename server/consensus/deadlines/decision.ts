/**
 * The decision deadline (protocol section 5, "Reasons and timers"): while anything waits, the next decision is due
 * within 2 T, plus the time for the running batch, the distance and this replica's disk.
 *
 * Invariants
 * 1. Only the time since the leader began to lead counts, so no leader is blamed for an earlier one.
 * 2. A silent leader gets extra time only for the distance, because lost packets silence a correct one too.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { LeaderTimeout } from "./leader-timeout.ts";
import { overlapUs, type Period } from "./period.ts";
import type { Reason } from "./reasons.ts";
import { TIMES_T } from "./timing.ts";

/** What waits for the leader, and since when. */
export interface Waits {
  readonly nowUs: number;
  readonly synced: boolean;
  readonly acting: ReplicaId;
  readonly requestSinceUs: number | null;
  readonly proposedSinceUs: number | null;
  /** Since when the service has wanted a batch. */
  readonly wantedSinceUs: number | null;
  /** True while a restarted replica abstains. The leader must then order more instances, even empty ones. */
  readonly abstaining: boolean;
  readonly allowance: Allowance;
}

export interface Allowance {
  readonly transfer: Period | null;
  readonly diskUs: number;
  readonly distanceUs: number;
  /**
   * Until this time the leader may be fetching the waiting requests, or this replica may not know that they are
   * ordered.
   */
  readonly requestsFromUs: number;
}

export class DecisionDeadline {
  readonly #timeout: LeaderTimeout;
  #regencySinceUs: number | null = null;
  #leaderSinceUs = 0;
  #decidedUs = 0;

  constructor(timeout: LeaderTimeout) {
    this.#timeout = timeout;
  }

  get leaderSinceUs(): number {
    return Math.max(this.#regencySinceUs ?? 0, this.#leaderSinceUs);
  }

  decided(nowUs: number): void {
    this.#decidedUs = nowUs;
  }

  handedOver(nowUs: number): void {
    this.#leaderSinceUs = nowUs;
  }

  regencyInstalled(nowUs: number): void {
    this.#regencySinceUs = nowUs;
  }

  missed(waits: Waits, { onProbation }: { readonly onProbation: boolean }): Reason | null {
    const { nowUs, requestSinceUs, proposedSinceUs, wantedSinceUs } = waits;
    // After a start, waits count from the first check. Counted from time zero, they would be overdue at once.
    this.#regencySinceUs ??= nowUs;
    const leaderTimeoutUs = this.#timeout.timeoutOfUs(waits.acting, nowUs);
    // A rotating leader that failed recently gets less time, or each turn of a dead member would cost a full timeout.
    const { sync, decision } = onProbation ? TIMES_T.probation : TIMES_T;
    // Nothing can be proposed before the SYNC, so that is all that the acting leader owes.
    if (!waits.synced) return this.#isLate(waits, this.#regencySinceUs, sync * leaderTimeoutUs, 0) ? "NO_SYNC" : null;
    const isLate = (sinceUs: number | null, times: number, fromUs = 0): boolean =>
      sinceUs !== null && this.#isLate(waits, Math.max(sinceUs, this.leaderSinceUs), times * leaderTimeoutUs, fromUs);
    // Each decision restarts this wait, so that a backlog does not depose a working leader. One that decides only other
    // requests is caught by the inclusion rule and the backstop.
    const requestUs = requestSinceUs === null ? null : Math.max(requestSinceUs, this.#decidedUs);
    if (isLate(requestUs, decision, waits.allowance.requestsFromUs)) return "REQUEST_OVERDUE";
    if (isLate(proposedSinceUs, decision)) return "PROPOSAL_OVERDUE";
    // Probation does not apply to abstention, because a leader orders these empty batches only with its heartbeats.
    const wanted = isLate(wantedSinceUs, decision) || (waits.abstaining && isLate(this.#decidedUs, TIMES_T.decision));
    return wanted ? "BATCH_OVERDUE" : null;
  }

  #isLate({ nowUs, acting, allowance }: Waits, sinceUs: number, plainUs: number, excusedUntilUs: number): boolean {
    const limitUs = plainUs + allowance.distanceUs;
    if (nowUs - sinceUs < limitUs) return false;
    // A leader with a slow link or disk still sends STATUS. The allowance would only delay replacing a dead one.
    if (this.#timeout.isSilentFor(acting, nowUs, limitUs)) return true;
    const fromUs = Math.max(sinceUs, excusedUntilUs);
    return nowUs - fromUs - overlapUs(allowance.transfer, fromUs, nowUs) - allowance.diskUs >= limitUs;
  }
}
