/**
 * Decides when to stop waiting for a leader (protocol section 5, "Timer" and "Leaders in turn"). Only the time since it
 * began to lead counts, so no leader is blamed for an earlier one.
 */

import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { LedInstance } from "../state/listener.ts";
import { LeaderMonitor } from "./leader-monitor.ts";
import { type LeaderRecord, PROBATION_PATIENCE } from "./leader-record.ts";
import { Patience, type PatienceOptions } from "./patience.ts";

/** A proposal may be held for unproven requests for this part of T. By then the members have answered the ASK. */
const UNPROVEN_SHARE = 1 / 4;
/** A client is neglected after so many instances for others, and this part of T. */
const SERVED_OTHERS = 8;
const NEGLECTED_SHARE = 1 / 2;
/** Where leaders take turns, requests are forwarded sooner, so that they have witnesses before `NEGLECTED_SHARE`. */
const FORWARD_SHARE = 1 / 4;
/** The part of T for a SYNC on probation. A SYNC takes longer than a proposal. */
const PROBATION_SYNC_SHARE = 1 / 4;

/** What the replica waits for, and since when. */
export interface Waiting {
  readonly nowUs: number;
  readonly synced: boolean;
  readonly acting: ReplicaId;
  readonly leading: boolean;
  readonly oldestDueUs: number | null;
  /** Only where leaders take turns. */
  readonly neglectedSinceUs: number | null;
  /** While catching up, waiting requests say nothing about the leader. */
  readonly behind: boolean;
  readonly proposedSinceUs: number | null;
  /** Since when a proposal is held although enough members answer ASKs. */
  readonly unprovenSinceUs: number | null;
  /** See wake-time.ts. */
  readonly wantedSinceUs: number | null;
  /** The leader must then order more instances, even empty ones. */
  readonly abstaining: boolean;
}

export class Suspicion {
  readonly #patience: Patience;
  readonly #monitor: LeaderMonitor;
  readonly #record: LeaderRecord | null;
  #regencySinceUs: number | null = null;
  #leaderSinceUs = 0;
  #decidedUs = 0;
  /** When this leader's last instances with requests were decided. */
  #servedUs: number[] = [];

  constructor(options: PatienceOptions, record: LeaderRecord | null) {
    this.#patience = new Patience(options);
    this.#monitor = new LeaderMonitor(options.requestTimeoutMs);
    this.#record = record;
  }

  get timeoutUs(): number {
    return this.#patience.timeoutUs;
  }

  forwardAfterUs(acting: ReplicaId, nowUs: number): number {
    return this.#patience.timeoutOfUs(acting, nowUs) * (this.#record ? FORWARD_SHARE : 1);
  }

  heard(replica: ReplicaId, nowUs: number): void {
    this.#patience.heard(replica, nowUs);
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
    this.#patience.decided();
    if (!led || !this.#record) return;
    const { startedUs, requests } = led;
    this.#record.led(led, startedUs === null ? null : nowUs - Math.max(startedUs, this.#leaderSinceUs));
    if (requests > 0) this.#servedUs = [...this.#servedUs, nowUs].slice(-SERVED_OTHERS);
  }

  handedOver(nowUs: number): void {
    this.#leaderSinceUs = nowUs;
    this.#servedUs = [];
  }

  /** `failed` is the member to blame, if any. */
  regencyInstalled(nowUs: number, failed: ReplicaId | null): void {
    this.#regencySinceUs = nowUs;
    this.#patience.installed();
    this.#monitor.leaderChanged();
    if (failed !== null) this.#record?.failed(failed);
    this.handedOver(nowUs);
  }

  verdict(waiting: Waiting): string | null {
    const { nowUs } = waiting;
    this.#regencySinceUs ??= nowUs;
    const regencySinceUs = this.#regencySinceUs;
    const sinceUs = Math.max(regencySinceUs, this.#leaderSinceUs);
    const probation = this.isOnProbation(waiting.acting);
    const fullUs = this.#patience.timeoutOfUs(waiting.acting, nowUs);
    const timeoutUs = fullUs * (probation ? PROBATION_PATIENCE : 1);
    const older = (startUs: number | null, ageUs: number): boolean =>
      startUs !== null && nowUs - Math.max(startUs, sinceUs) >= ageUs;
    if (!waiting.synced) {
      const patienceUs = fullUs * (probation ? PROBATION_SYNC_SHARE : 1);
      return nowUs - regencySinceUs >= patienceUs ? "NO_SYNC" : null;
    }
    const progressUs = waiting.behind ? this.#decidedUs : 0;
    const dueUs = waiting.oldestDueUs === null ? null : Math.max(waiting.oldestDueUs, progressUs);
    if (older(dueUs, 2 * timeoutUs)) return "REQUEST_OVERDUE";
    if (older(waiting.unprovenSinceUs, fullUs * UNPROVEN_SHARE)) return "REQUEST_UNPROVEN";
    if (older(waiting.proposedSinceUs, 2 * timeoutUs)) return "PROPOSAL_OVERDUE";
    if (older(waiting.wantedSinceUs, 2 * timeoutUs)) return "BATCH_OVERDUE";
    if (waiting.abstaining && older(this.#decidedUs, 2 * fullUs)) return "ABSTENTION_OVERDUE";
    if (!this.#record) return this.#monitor.slow && !waiting.leading ? "SLOW_LEADER" : null;
    if (waiting.leading || waiting.behind) return null;
    if (this.#neglects(waiting, older)) return "CLIENT_NEGLECTED";
    return this.#record.isSlow(waiting.acting) ? "SLOW_LEADER" : null;
  }

  #neglects({ neglectedSinceUs }: Waiting, older: (startUs: number | null, ageUs: number) => boolean): boolean {
    const [first] = this.#servedUs;
    if (neglectedSinceUs === null || first === undefined) return false;
    if (this.#servedUs.length < SERVED_OTHERS || first < neglectedSinceUs) return false;
    return older(neglectedSinceUs, this.timeoutUs * NEGLECTED_SHARE);
  }
}
