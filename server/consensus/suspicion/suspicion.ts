/**
 * Decides when to stop waiting for a leader: at a missed deadline (protocol section 5, "Deadlines"), or for an early
 * reason ("Early reasons" and "Rotating leaders"). The guarantees rest on the deadlines alone, so those are judged
 * first. How long each deadline is, `LeaderAllowance` decides.
 *
 * Invariant: only the time since the leader began to lead counts, so no leader is blamed for an earlier one.
 */

import type { DebugLog } from "../../../protocol/base/debug-log.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { LeaderAllowance, Wait } from "../deadlines/leader-allowance.ts";
import { overlapUs } from "../deadlines/period.ts";
import type { Reason } from "../deadlines/reasons.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { LedInstance } from "../state/listener.ts";
import { LeaderMonitor } from "./leader-monitor.ts";
import type { LeaderRecord } from "./leader-record.ts";

/** What waits for the leader, and since when. */
export interface Waiting extends Pick<Wait, "transfer" | "lagsBehindQuorum"> {
  readonly nowUs: number;
  readonly synced: boolean;
  readonly acting: ReplicaId;
  readonly requestSinceUs: number | null;
  /** `Wait.excusedUntilUs` for the waiting requests. */
  readonly requestsFromUs: number;
  /** Until then, a batch awaited execution here. Two may have at the leader, which then proposes nothing. */
  readonly executingUntilUs?: number;
  readonly proposedSinceUs: number | null;
  /** Since when the service has wanted a batch. */
  readonly wantedSinceUs: number | null;
  /** True while a restarted replica abstains. The leader must then order more instances, even empty ones. */
  readonly abstaining: boolean;
  readonly leading: boolean;
  /** True while this replica is catching up. Its waiting requests then say nothing about the leader. */
  readonly behind: boolean;
  readonly backstopExpired: boolean;
  /** True if too many batches have passed a confirmed request (inclusion.ts). */
  readonly passedOver: boolean;
  /** Since when the proposal has been held for unauthenticated requests, provided that enough members answer ASKs. */
  readonly unprovenSinceUs: number | null;
}

export class Suspicion {
  readonly #allowance: LeaderAllowance;
  readonly #monitor: LeaderMonitor;
  readonly #record: LeaderRecord | null;
  readonly #debug: DebugLog;
  #regencySinceUs: number | null = null;
  #turnSinceUs = 0;
  #decidedUs = 0;

  constructor(
    allowance: LeaderAllowance,
    options: { readonly requestTimeoutMs: number; readonly debug?: DebugLog },
    record: LeaderRecord | null,
  ) {
    this.#allowance = allowance;
    this.#monitor = new LeaderMonitor(options.requestTimeoutMs);
    this.#record = record;
    this.#debug = options.debug;
  }

  get onProbation(): readonly ReplicaId[] {
    return this.#record?.onProbation ?? [];
  }

  isOnProbation(replica: ReplicaId): boolean {
    return this.#record?.isOnProbation(replica) ?? false;
  }

  proposedAfter(delayUs: number): void {
    this.#monitor.proposed(delayUs);
  }

  decided(nowUs: number, led: LedInstance | null): void {
    this.#decidedUs = nowUs;
    // Only rotating leaders have a record. A batch from a SYNC or a peer's log says nothing about a leader's speed.
    if (!led || !this.#record) return;
    const { startedUs } = led;
    this.#record.led(led, startedUs === null ? null : nowUs - Math.max(startedUs, this.#leaderSinceUs), nowUs);
  }

  handedOver(nowUs: number): void {
    this.#turnSinceUs = nowUs;
  }

  regencyInstalled(nowUs: number, failed: ReplicaId | null): void {
    this.#regencySinceUs = nowUs;
    this.#monitor.leaderChanged();
    if (failed !== null) this.#record?.failed(failed);
  }

  verdict(waiting: Waiting): Reason | null {
    const reason = this.#findReason(waiting);
    if (reason) this.#debug?.({ reason, ...this.#describe(waiting) }, "the leader missed a deadline");
    return reason;
  }

  get #leaderSinceUs(): number {
    return Math.max(this.#regencySinceUs ?? 0, this.#turnSinceUs);
  }

  #describe(waiting: Waiting): object {
    const { nowUs, acting, requestSinceUs, proposedSinceUs, wantedSinceUs, transfer } = waiting;
    const toMs = (us: number): number => Math.round(us / 1_000);
    const ageMs = (sinceUs: number | null): number | null => (sinceUs === null ? null : toMs(nowUs - sinceUs));
    return {
      leader: acting,
      timeoutMs: toMs(this.#allowance.timeoutUs),
      waitedMs: { request: ageMs(requestSinceUs), proposal: ageMs(proposedSinceUs), batch: ageMs(wantedSinceUs) },
      allowanceMs: {
        transfer: toMs(overlapUs(transfer, 0, nowUs)),
        disk: toMs(this.#allowance.diskUs(nowUs, waiting)),
        distance: toMs(this.#allowance.distanceUs),
      },
    };
  }

  #findReason(waiting: Waiting): Reason | null {
    // A leader that is merely slow does not resign, because the next one would be no faster.
    if (waiting.backstopExpired && !waiting.leading) return "BACKSTOP_OVERDUE";
    const overdue = this.#missedDeadline(waiting);
    // The early reasons judge proposals, and none can come before the SYNC.
    if (overdue !== null || !waiting.synced) return overdue;
    // A leader that ignores one client meets the decision deadline, and calls time out long before the backstop.
    if (waiting.passedOver) return "INCLUSION_OVERDUE";
    if (this.#holdsTooLong(waiting)) return "REQUEST_UNPROVEN";
    if (waiting.leading) return null;
    // Rotating leaders are compared with each other. A fixed leader can be compared only with its predecessors.
    const slow = this.#record ? !waiting.behind && this.#isSlowIn(this.#record, waiting) : this.#monitor.slow;
    return slow ? "SLOW_LEADER" : null;
  }

  #missedDeadline(waiting: Waiting): Reason | null {
    const { nowUs, acting: leader, transfer, lagsBehindQuorum, requestSinceUs, executingUntilUs = 0 } = waiting;
    // After a start, waits count from the first check. Counted from time zero, they would be overdue at once.
    this.#regencySinceUs ??= nowUs;
    const onProbation = this.isOnProbation(leader);
    const isLate = (sinceUs: number | null, details?: Partial<Wait>): boolean => {
      if (sinceUs === null) return false;
      const wait = { leader, sinceUs: Math.max(sinceUs, this.#leaderSinceUs), onProbation, transfer, lagsBehindQuorum };
      return this.#allowance.isLate({ duty: "decision", excusedUntilUs: 0, ...wait, ...details }, nowUs);
    };
    // Nothing can be proposed before the SYNC, so that is all that the acting leader owes.
    if (!waiting.synced) return isLate(0, { duty: "sync", sinceUs: this.#regencySinceUs }) ? "NO_SYNC" : null;
    // Each decision restarts this wait, so that a backlog does not depose a working leader. One that decides only other
    // requests is caught by the inclusion rule and the backstop.
    const requestUs = requestSinceUs === null ? null : Math.max(requestSinceUs, this.#decidedUs);
    if (isLate(requestUs, { excusedUntilUs: Math.max(waiting.requestsFromUs, executingUntilUs) }))
      return "REQUEST_OVERDUE";
    if (isLate(waiting.proposedSinceUs)) return "PROPOSAL_OVERDUE";
    if (isLate(waiting.wantedSinceUs, { excusedUntilUs: executingUntilUs })) return "BATCH_OVERDUE";
    // Probation does not apply to abstention, because a leader orders these empty batches only with its heartbeats.
    return waiting.abstaining && isLate(this.#decidedUs, { onProbation: false }) ? "BATCH_OVERDUE" : null;
  }

  #isSlowIn(record: LeaderRecord, { nowUs, acting, transfer }: Waiting): boolean {
    const allowance = this.#allowance;
    const sendingUs = overlapUs(transfer, this.#leaderSinceUs, nowUs) - allowance.distanceUs - allowance.diskUs(nowUs);
    return record.isSlow(acting) || record.sendsTooLong(acting, sendingUs);
  }

  #holdsTooLong({ nowUs, acting, unprovenSinceUs, transfer }: Waiting): boolean {
    const sinceUs = Math.max(unprovenSinceUs ?? nowUs, this.#leaderSinceUs);
    // A client causes this wait, so allow only the batch's actual transfer time, not the worst case.
    const arrivedInUs = overlapUs(transfer, 0, sinceUs);
    return nowUs - sinceUs >= this.#allowance.timeoutOfUs(acting, nowUs) * TIMES_T.unproven + arrivedInUs;
  }
}
