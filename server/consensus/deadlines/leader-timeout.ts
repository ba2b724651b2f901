/**
 * T, the timeout for leaders, with exponential backoff (protocol section 5, "Reasons and timers"). It doubles after a
 * regency without a decision, and halves with each decision. A longer T helps a slow leader but not a dead one, so a
 * silent member gets the base value.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { DOUBLINGS_MAX, TIMES_T } from "./timing.ts";

/** A member is *silent* once it has sent nothing for `TIMES_T.silence`, and for this many STATUS intervals. */
const SILENT_HEARTBEATS = 8;
/** Silence for fewer heartbeats than this is always tolerated. */
const PAUSE_HEARTBEATS = 3;

export interface LeaderTimeoutOptions {
  /** This replica, which never counts as silent. */
  readonly self: ReplicaId;
  readonly requestTimeoutMs: number;
  readonly statusIntervalMs: number;
}

export class LeaderTimeout {
  /** When a silent member was last heard again. */
  returnedUs = 0;
  readonly #baseUs: number;
  readonly #silentUs: number;
  readonly #pauseUs: number;
  readonly #self: ReplicaId;
  readonly #heardUs = new Map<ReplicaId, number>();
  #firstCheckUs: number | null = null;
  #doublings = 0;
  #decidedInRegency = true;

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
    if (this.isSilentFor(replica, nowUs, this.#silentUs)) this.returnedUs = nowUs;
    this.#heardUs.set(replica, nowUs);
  }

  isSilentFor(replica: ReplicaId, nowUs: number, forUs: number): boolean {
    const heardUs = this.#heardUs.get(replica) ?? Number.NEGATIVE_INFINITY;
    return replica !== this.#self && nowUs - heardUs >= Math.max(forUs, this.#pauseUs);
  }

  timeoutOfUs(replica: ReplicaId, nowUs: number): number {
    this.#firstCheckUs ??= nowUs;
    // A member that was never heard cannot have been silent for longer than this replica has listened.
    const heardUs = this.#heardUs.get(replica) ?? this.#firstCheckUs;
    const silent = replica !== this.#self && nowUs - heardUs >= this.#silentUs;
    return silent ? this.#baseUs : this.doubledUs;
  }

  decided(): void {
    this.#decidedInRegency = true;
    if (this.#doublings > 0) this.#doublings--;
  }

  installed(): void {
    // With a fixed T, a network with longer delays would replace every leader before its first decision.
    if (!this.#decidedInRegency && this.#doublings < DOUBLINGS_MAX) this.#doublings++;
    this.#decidedInRegency = false;
  }
}
