/**
 * This file decides when a replica stops waiting for a leader (protocol section 5, "Timer" and "Leaders in turn"). It judges for
 * how long the replica has waited for the leader, for example because a request is not ordered, a proposal is not decided, or the SYNC of
 * the regency is missing. It also judges how long the leader usually lets requests wait. Only the time since the leader began to lead
 * counts. So no leader is blamed for the delays of an earlier one.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { LeaderMonitor } from "./leader-monitor.ts";
import { type LeaderRecord, type LedInstance, PROBATION_PATIENCE } from "./leader-record.ts";
import { Patience, type PatienceOptions } from "./patience.ts";

/**
 * A replica may hold a proposal because of unproven requests for at most this part of T. By then the other members have said which requests
 * they would vote for.
 */
const UNPROVEN_SHARE = 1 / 4;
/** A leader neglects a client if it has served other clients in this many instances while the client waited. */
const SERVED_OTHERS = 8;
/** A leader neglects a client only if the client has also waited for this part of T. */
const NEGLECTED_SHARE = 1 / 2;
/**
 * Where leaders take turns, a waiting request is forwarded to all members after this part of T. So enough members know of the request
 * before the leader can be blamed for neglecting the client (`NEGLECTED_SHARE`).
 */
const FORWARD_SHARE = 1 / 4;
/**
 * A member on probation must send its SYNC within this part of T. This limit is longer than the limit for a proposal, because a SYNC takes
 * longer.
 */
const PROBATION_SYNC_SHARE = 1 / 4;

/** What this replica waits for, and since when. `verdict` does not count the time before the present leader began to lead. */
export interface Waiting {
  readonly nowUs: number;
  readonly synced: boolean;
  /** The member that must do the next step: the leader, or the synchronizer while there is no SYNC. */
  readonly acting: ReplicaId;
  /** True if this replica is the leader. It does not suspect itself of being slow. */
  readonly leading: boolean;
  readonly oldestDueUs: number | null;
  /**
   * The time since which a client has not been served, although enough other members have its oldest request. It is used only where leaders
   * take turns.
   */
  readonly neglectedSinceUs: number | null;
  /** True if this replica is far behind the others. While it catches up, waiting requests do not show that the leader is late. */
  readonly behind: boolean;
  readonly proposedSinceUs: number | null;
  /**
   * The time since which this replica has held a proposal because of unproven requests, although enough other members have answered its
   * questions about them.
   */
  readonly unprovenSinceUs: number | null;
  /** The time since which the leader has been late with a batch that the service wants (wake-time.ts). */
  readonly wantedSinceUs: number | null;
  /** True if this replica abstains after a restart. Then the leader must order more instances, with empty batches if no request waits. */
  readonly abstaining: boolean;
}

export class Suspicion {
  readonly #patience: Patience;
  readonly #monitor: LeaderMonitor;
  /** The record of how well each leader has worked. It is null if leaders do not take turns. */
  readonly #record: LeaderRecord | null;
  #regencySinceUs: number | null = null;
  #leaderSinceUs = 0;
  #decidedUs = 0;
  /** The decision times of this leader's last instances that had requests. */
  #servedUs: number[] = [];

  constructor(options: PatienceOptions, record: LeaderRecord | null) {
    this.#patience = new Patience(options);
    this.#monitor = new LeaderMonitor(options.requestTimeoutMs);
    this.#record = record;
  }

  get timeoutUs(): number {
    return this.#patience.timeoutUs;
  }

  /** Returns how long a request waits before it is forwarded to all members. `acting` is the member that must do the next step. */
  forwardAfterUs(acting: ReplicaId, nowUs: number): number {
    return this.#patience.timeoutOfUs(acting, nowUs) * (this.#record ? FORWARD_SHARE : 1);
  }

  /** Call this for each message of a member. A member without messages for a long time counts as silent (patience.ts). */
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

  /**
   * Call this when an instance is decided. `led` describes the leader's work in this instance. `led` is null if the batch came with a SYNC
   * or from the log.
   */
  decided(nowUs: number, led: LedInstance | null): void {
    this.#decidedUs = nowUs;
    this.#patience.decided();
    if (!led || !this.#record) return;
    const { startedUs, requests } = led;
    this.#record.led(led, startedUs === null ? null : nowUs - Math.max(startedUs, this.#leaderSinceUs));
    if (requests > 0) this.#servedUs = [...this.#servedUs, nowUs].slice(-SERVED_OTHERS);
  }

  /** Call this when the turn of one leader ends and the turn of the next one begins. The next leader is not blamed for earlier delays. */
  handedOver(nowUs: number): void {
    this.#leaderSinceUs = nowUs;
    this.#servedUs = [];
  }

  /**
   * Call this when another regency is installed. `failed` is the acting replica of the previous regency, or null if no member is blamed for
   * the change.
   */
  regencyInstalled(nowUs: number, failed: ReplicaId | null): void {
    this.#regencySinceUs = nowUs;
    this.#patience.installed();
    this.#monitor.leaderChanged();
    if (failed !== null) this.#record?.failed(failed);
    this.handedOver(nowUs);
  }

  /** Returns the reason why this replica should ask for the next regency, or null. */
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

  /** Returns true if a client has waited for a long time while this leader served other clients. Then the leader ignores that client. */
  #neglects({ neglectedSinceUs }: Waiting, older: (startUs: number | null, ageUs: number) => boolean): boolean {
    const [first] = this.#servedUs;
    if (neglectedSinceUs === null || first === undefined) return false;
    if (this.#servedUs.length < SERVED_OTHERS || first < neglectedSinceUs) return false;
    return older(neglectedSinceUs, this.timeoutUs * NEGLECTED_SHARE);
  }
}
