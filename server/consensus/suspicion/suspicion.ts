/**
 * Decides when to stop waiting for a leader: at a missed deadline (protocol section 5, "Deadlines"), or for an early
 * reason ("Early reasons" and "Rotating leaders"). The guarantees rest on the deadlines alone, so those are judged
 * first.
 */

import type { DebugLog } from "../../../protocol/base/debug-log.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { DecisionDeadline, type Waits } from "../deadlines/decision.ts";
import { LeaderTimeout, type LeaderTimeoutOptions } from "../deadlines/leader-timeout.ts";
import { overlapUs } from "../deadlines/period.ts";
import type { Reason } from "../deadlines/reasons.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { LedInstance } from "../state/listener.ts";
import { LeaderMonitor } from "./leader-monitor.ts";
import type { LeaderRecord } from "./leader-record.ts";

export interface Waiting extends Waits {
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
  readonly timeout: LeaderTimeout;
  readonly #decision: DecisionDeadline;
  readonly #monitor: LeaderMonitor;
  readonly #record: LeaderRecord | null;
  readonly #debug: DebugLog;

  constructor(options: LeaderTimeoutOptions & { readonly debug?: DebugLog }, record: LeaderRecord | null) {
    this.timeout = new LeaderTimeout(options);
    this.#decision = new DecisionDeadline(this.timeout);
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
    this.#decision.decided(nowUs);
    this.timeout.decided();
    // Only rotating leaders have a record. A batch from a SYNC or a peer's log says nothing about a leader's speed.
    if (!led || !this.#record) return;
    const { startedUs } = led;
    this.#record.led(led, startedUs === null ? null : nowUs - Math.max(startedUs, this.#decision.leaderSinceUs), nowUs);
  }

  handedOver(nowUs: number): void {
    this.#decision.handedOver(nowUs);
  }

  regencyInstalled(nowUs: number, failed: ReplicaId | null): void {
    this.#decision.regencyInstalled(nowUs);
    this.timeout.installed();
    this.#monitor.leaderChanged();
    if (failed !== null) this.#record?.failed(failed);
  }

  verdict(waiting: Waiting): Reason | null {
    const reason = this.#findReason(waiting);
    if (reason) this.#debug?.({ reason, ...this.#describe(waiting) }, "the leader missed a deadline");
    return reason;
  }

  #describe({ nowUs, acting, requestSinceUs, proposedSinceUs, wantedSinceUs, allowance }: Waiting): object {
    const toMs = (us: number): number => Math.round(us / 1_000);
    const ageMs = (sinceUs: number | null): number | null => (sinceUs === null ? null : toMs(nowUs - sinceUs));
    return {
      leader: acting,
      timeoutMs: toMs(this.timeout.doubledUs),
      waitedMs: { request: ageMs(requestSinceUs), proposal: ageMs(proposedSinceUs), batch: ageMs(wantedSinceUs) },
      allowanceMs: {
        transfer: toMs(overlapUs(allowance.transfer, 0, nowUs)),
        disk: toMs(allowance.diskUs),
        distance: toMs(allowance.distanceUs),
      },
    };
  }

  #findReason(waiting: Waiting): Reason | null {
    // A leader that is merely slow does not resign, because the next one would be no faster.
    if (waiting.backstopExpired && !waiting.leading) return "BACKSTOP_OVERDUE";
    const overdue = this.#decision.missed(waiting, { onProbation: this.isOnProbation(waiting.acting) });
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

  #isSlowIn(record: LeaderRecord, { nowUs, acting, allowance }: Waiting): boolean {
    const { transfer, distanceUs, diskUs } = allowance;
    const sendingUs = overlapUs(transfer, this.#decision.leaderSinceUs, nowUs) - distanceUs - diskUs;
    return record.isSlow(acting) || record.sendsTooLong(acting, sendingUs);
  }

  #holdsTooLong({ nowUs, acting, unprovenSinceUs, allowance }: Waiting): boolean {
    const sinceUs = Math.max(unprovenSinceUs ?? nowUs, this.#decision.leaderSinceUs);
    // A client causes this wait, so allow only the batch's actual transfer time, not the worst case.
    const arrivedInUs = overlapUs(allowance.transfer, 0, sinceUs);
    return nowUs - sinceUs >= this.timeout.timeoutOfUs(acting, nowUs) * TIMES_T.unproven + arrivedInUs;
  }
}
