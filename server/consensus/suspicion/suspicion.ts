/**
 * Decides when to stop waiting for a leader (protocol section 5, "Timer" and "Rotating leaders"). Only the time since it
 * began to lead counts, so no leader is blamed for an earlier one.
 */

import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { overlapUs, type Period } from "../state/allowance.ts";
import type { LedInstance } from "../state/listener.ts";
import { lowerMedian } from "../state/median.ts";
import { type LeaderRecord, PROBATION_TIMEOUT_SHARE } from "./leader-record.ts";

/** How long a proposal may wait for its requests to be authenticated, as a fraction of T. By then the members have answered the ASK. */
const UNPROVEN_SHARE = 1 / 4;
/** A client counts as neglected once this many instances served only other clients, and this fraction of T has passed. */
const SERVED_OTHERS = 8;
const NEGLECTED_SHARE = 1 / 2;
/** With rotating leaders, requests are forwarded sooner, so that enough members have them before `NEGLECTED_SHARE`. */
const FORWARD_SHARE = 1 / 4;
/** The fraction of T that a member on probation gets for a SYNC, which takes longer than a proposal. */
const PROBATION_SYNC_SHARE = 1 / 4;

export interface Waiting {
  readonly nowUs: number;
  readonly synced: boolean;
  readonly acting: ReplicaId;
  readonly leading: boolean;
  readonly oldestDueUs: number | null;
  readonly neglectedSinceUs: number | null;
  /** True while this replica is catching up. Its waiting requests then say nothing about the leader. */
  readonly behind: boolean;
  readonly proposedSinceUs: number | null;
  /** Since when the proposal has been held for unauthenticated requests, provided that enough members answer ASKs. */
  readonly unprovenSinceUs: number | null;
  readonly wantedSinceUs: number | null;
  /** True while a restarted replica abstains. The leader must then order more instances, even empty ones. */
  readonly abstaining: boolean;
  readonly allowance?: Allowance;
}

/** The extra time for slow links, slow disks and a backlog. A silent member gets none. */
export interface Allowance {
  readonly transfer: Period | null;
  readonly diskUs: number;
  /** No request counts as due before this time. */
  readonly dueUs: number;
}

type Older = (startUs: number | null, ageUs: number, excusedUntilUs?: number) => boolean;

export class Suspicion {
  readonly #timeout: LeaderTimeout;
  readonly #monitor: LeaderMonitor;
  readonly #record: LeaderRecord | null;
  #regencySinceUs: number | null = null;
  #leaderSinceUs = 0;
  #decidedUs = 0;
  /** When this leader's last instances with requests were decided. */
  #servedUs: number[] = [];

  constructor(options: LeaderTimeoutOptions, record: LeaderRecord | null) {
    this.#timeout = new LeaderTimeout(options);
    this.#monitor = new LeaderMonitor(options.requestTimeoutMs);
    this.#record = record;
  }

  get timeoutUs(): number {
    return this.#timeout.timeoutUs;
  }

  forwardAfterUs(acting: ReplicaId, nowUs: number): number {
    return this.#timeout.timeoutOfUs(acting, nowUs) * (this.#record ? FORWARD_SHARE : 1);
  }

  heard(replica: ReplicaId, nowUs: number): void {
    this.#timeout.heard(replica, nowUs);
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
    this.#timeout.decided();
    if (!led || !this.#record) return;
    const { startedUs, requests } = led;
    this.#record.led(led, startedUs === null ? null : nowUs - Math.max(startedUs, this.#leaderSinceUs), nowUs);
    if (requests > 0) this.#servedUs = [...this.#servedUs, nowUs].slice(-SERVED_OTHERS);
  }

  handedOver(nowUs: number): void {
    this.#leaderSinceUs = nowUs;
    this.#servedUs = [];
  }

  regencyInstalled(nowUs: number, failed: ReplicaId | null): void {
    this.#regencySinceUs = nowUs;
    this.#timeout.installed();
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
    const fullUs = this.#timeout.timeoutOfUs(waiting.acting, nowUs);
    const timeoutUs = fullUs * (probation ? PROBATION_TIMEOUT_SHARE : 1);
    const older: Older = (startUs, ageUs, excusedUntilUs = 0) =>
      startUs !== null && this.#isLate(waiting, { sinceUs: Math.max(startUs, sinceUs), ageUs, excusedUntilUs });
    if (!waiting.synced) {
      const syncTimeoutUs = fullUs * (probation ? PROBATION_SYNC_SHARE : 1);
      return this.#isLate(waiting, { sinceUs: regencySinceUs, ageUs: syncTimeoutUs, excusedUntilUs: 0 })
        ? "NO_SYNC"
        : null;
    }
    const progressUs = waiting.behind ? this.#decidedUs : 0;
    const dueUs = waiting.oldestDueUs === null ? null : Math.max(waiting.oldestDueUs, progressUs);
    if (older(dueUs, 2 * timeoutUs, waiting.allowance?.dueUs)) return "REQUEST_OVERDUE";
    const heldUs = nowUs - Math.max(waiting.unprovenSinceUs ?? nowUs, sinceUs);
    // A client causes this wait, so allow only the batch's actual transfer time, not the worst case.
    const arrivedInUs = overlapUs(waiting.allowance?.transfer ?? null, 0, nowUs - heldUs);
    if (heldUs >= fullUs * UNPROVEN_SHARE + arrivedInUs) return "REQUEST_UNPROVEN";
    if (older(waiting.proposedSinceUs, 2 * timeoutUs)) return "PROPOSAL_OVERDUE";
    if (older(waiting.wantedSinceUs, 2 * timeoutUs)) return "BATCH_OVERDUE";
    if (waiting.abstaining && older(this.#decidedUs, 2 * fullUs)) return "ABSTENTION_OVERDUE";
    if (!this.#record) return this.#monitor.slow && !waiting.leading ? "SLOW_LEADER" : null;
    if (waiting.leading || waiting.behind) return null;
    if (this.#neglects(waiting, older)) return "CLIENT_NEGLECTED";
    return this.#record.isSlow(waiting.acting) ? "SLOW_LEADER" : null;
  }

  #isLate(
    { nowUs, acting, allowance }: Waiting,
    { sinceUs, ageUs, excusedUntilUs }: { sinceUs: number; ageUs: number; excusedUntilUs: number },
  ): boolean {
    if (nowUs - sinceUs < ageUs) return false;
    if (!allowance || this.#timeout.isSilentFor(acting, nowUs, ageUs)) return true;
    const fromUs = Math.max(sinceUs, excusedUntilUs);
    return nowUs - fromUs - overlapUs(allowance.transfer, fromUs, nowUs) - allowance.diskUs >= ageUs;
  }

  #neglects({ neglectedSinceUs, allowance }: Waiting, older: Older): boolean {
    const [first] = this.#servedUs;
    if (neglectedSinceUs === null || first === undefined) return false;
    if (this.#servedUs.length < SERVED_OTHERS || first < neglectedSinceUs) return false;
    return older(neglectedSinceUs, this.timeoutUs * NEGLECTED_SHARE, allowance?.dueUs);
  }
}

const DOUBLINGS_MAX = 5;
/** A member is *silent* once it has sent nothing for this many request timeouts and this many STATUS intervals. */
const SILENT_TIMEOUTS = 4;
const SILENT_HEARTBEATS = 8;
/** Silence for fewer heartbeats than this is always tolerated. */
const PAUSE_HEARTBEATS = 3;

export interface LeaderTimeoutOptions {
  /** This replica, which never counts as silent. */
  readonly self: ReplicaId;
  readonly requestTimeoutMs: number;
  readonly statusIntervalMs: number;
}

/**
 * T, the timeout for leaders, with exponential backoff (protocol section 5, "Timer"). It doubles after a regency
 * without a decision, and halves with each decision. A longer T helps a slow leader but not a dead one, so a silent
 * member gets the base value.
 */
export class LeaderTimeout {
  readonly #baseUs: number;
  readonly #silentUs: number;
  readonly #pauseUs: number;
  readonly #self: ReplicaId;
  readonly #heardUs = new Map<ReplicaId, number>();
  #firstLookUs: number | null = null;
  #doublings = 0;
  #decidedInRegency = true;

  constructor(options: LeaderTimeoutOptions) {
    this.#self = options.self;
    this.#baseUs = options.requestTimeoutMs * 1000;
    this.#pauseUs = PAUSE_HEARTBEATS * options.statusIntervalMs * 1000;
    const heartbeatsUs = SILENT_HEARTBEATS * options.statusIntervalMs * 1000;
    this.#silentUs = Math.max(SILENT_TIMEOUTS * this.#baseUs, heartbeatsUs);
  }

  get timeoutUs(): number {
    return this.#baseUs * 2 ** this.#doublings;
  }

  heard(replica: ReplicaId, nowUs: number): void {
    this.#heardUs.set(replica, nowUs);
  }

  isSilentFor(replica: ReplicaId, nowUs: number, forUs: number): boolean {
    const heardUs = this.#heardUs.get(replica) ?? Number.NEGATIVE_INFINITY;
    return replica !== this.#self && nowUs - heardUs >= Math.max(forUs, this.#pauseUs);
  }

  timeoutOfUs(replica: ReplicaId, nowUs: number): number {
    this.#firstLookUs ??= nowUs;
    const heardUs = this.#heardUs.get(replica) ?? this.#firstLookUs;
    const silent = replica !== this.#self && nowUs - heardUs >= this.#silentUs;
    return silent ? this.#baseUs : this.timeoutUs;
  }

  decided(): void {
    this.#decidedInRegency = true;
    if (this.#doublings > 0) this.#doublings--;
  }

  installed(): void {
    if (!this.#decidedInRegency && this.#doublings < DOUBLINGS_MAX) this.#doublings++;
    this.#decidedInRegency = false;
  }
}

const WINDOW = 8;
const SHARE_OF_TIMEOUT = 1 / 4;
const TIMES_SUSTAINED = 4;
const LEADERS_REMEMBERED = 5;

/**
 * Detects a leader that orders everything, but late (protocol section 5, "Slow leader"). It measures how long requests wait for a proposal,
 * which is independent of load. A leader is slow if its median delay exceeds both T/4 and four times the median of recent leaders.
 */
export class LeaderMonitor {
  readonly #baseUs: number;
  #delays: number[] = [];
  /** The median delays of earlier leaders. */
  #sustained: number[] = [];

  constructor(requestTimeoutMs: number) {
    this.#baseUs = requestTimeoutMs * 1000;
  }

  /** `delayUs` is how much earlier the leader could have proposed. */
  proposed(delayUs: number): void {
    this.#delays.push(delayUs);
    if (this.#delays.length > WINDOW) this.#delays.shift();
  }

  get slow(): boolean {
    const median = this.#median;
    if (median === null) return false;
    const sustainedUs = lowerMedian(this.#sustained) ?? 0;
    return median > Math.max(this.#baseUs * SHARE_OF_TIMEOUT, TIMES_SUSTAINED * sustainedUs);
  }

  leaderChanged(): void {
    const median = this.#median;
    if (median !== null) this.#sustained = [...this.#sustained, median].slice(-LEADERS_REMEMBERED);
    this.#delays = [];
  }

  get #median(): number | null {
    return this.#delays.length < WINDOW ? null : lowerMedian(this.#delays);
  }
}
