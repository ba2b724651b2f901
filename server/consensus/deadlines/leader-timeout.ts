/**
 * T, the timeout for leaders, with exponential backoff (protocol section 5, "Reasons and timers"). It doubles after a regency
 * without a decision, and halves with each decision that did not need it. A longer T helps a slow leader but not a dead one, so a silent
 * member gets the base value.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { DOUBLINGS_MAX, TIMES_T } from "./timing.ts";

/** A member is *silent* once it has sent nothing for `TIMES_T.silence`, and for this many STATUS intervals. */
const SILENT_HEARTBEATS = 8;
/** Silence for fewer heartbeats than this is always tolerated. */
const PAUSE_HEARTBEATS = 3;
/** T halves after this many decisions in any case, or a faulty leader could keep it long by being slow. */
const SLOW_DECISIONS_MAX = 32;

export interface LeaderTimeoutOptions {
  /** This replica, which never counts as silent. */
  readonly self: ReplicaId;
  readonly requestTimeoutMs: number;
  readonly statusIntervalMs: number;
}

export class LeaderTimeout {
  readonly #baseUs: number;
  readonly #silentUs: number;
  readonly #pauseUs: number;
  readonly #self: ReplicaId;
  readonly #heardUs = new Map<ReplicaId, number>();
  #firstLookUs: number | null = null;
  #doublings = 0;
  #decidedInRegency = true;
  #wasNeeded = false;
  #slowDecisions = 0;

  constructor(options: LeaderTimeoutOptions) {
    this.#self = options.self;
    this.#baseUs = options.requestTimeoutMs * 1000;
    this.#pauseUs = PAUSE_HEARTBEATS * options.statusIntervalMs * 1000;
    const heartbeatsUs = SILENT_HEARTBEATS * options.statusIntervalMs * 1000;
    this.#silentUs = Math.max(TIMES_T.silence * this.#baseUs, heartbeatsUs);
  }

  get doubledUs(): number {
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
    return silent ? this.#baseUs : this.doubledUs;
  }

  /** Reports how long something has waited for the next decision, beyond its allowances. */
  waited(us: number): void {
    this.#wasNeeded ||= 2 * us >= this.doubledUs;
  }

  decided(): void {
    this.#slowDecisions = this.#wasNeeded ? (this.#slowDecisions + 1) % SLOW_DECISIONS_MAX : 0;
    if (this.#slowDecisions === 0 && this.#doublings > 0) this.#doublings--;
    this.#decidedInRegency = true;
    this.#wasNeeded = false;
  }

  /** `changeUs` is how long the STOPs of a quorum took. The SYNC needs the same disks and links, so a shorter T would fail again. */
  installed(changeUs = 0): void {
    const doublings = Math.max(this.#doublings + 1, Math.ceil(Math.log2(changeUs / this.#baseUs)));
    if (!this.#decidedInRegency) this.#doublings = Math.min(DOUBLINGS_MAX, doublings);
    this.#decidedInRegency = this.#wasNeeded = false;
  }
}
