/**
 * This file computes T, the time that a replica waits for a leader (protocol section 5, "Timer"). T doubles after every regency
 * that ends without a decision, up to a limit. With every decision it is halved again, down to its first value. A longer T gives a leader
 * with a slow network enough time. But it does not help if the leader is down. Every running member sends its STATUS regularly. So for a
 * member that has been silent for a long time, T has its first value.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

const DOUBLINGS_MAX = 5;
/** A member counts as silent if no message came from it for this many times the first value of T. */
const SILENT_TIMEOUTS = 4;
/**
 * A member sends its STATUS at regular intervals. It does not count as silent before this many intervals have passed without a message from
 * it.
 */
const SILENT_HEARTBEATS = 8;

export interface PatienceOptions {
  /** The id of this replica. This replica receives no messages from itself, but it never counts as silent. */
  readonly self: ReplicaId;
  readonly requestTimeoutMs: number;
  readonly statusIntervalMs: number;
}

export class Patience {
  readonly #baseUs: number;
  readonly #silentUs: number;
  readonly #self: ReplicaId;
  readonly #heardUs = new Map<ReplicaId, number>();
  #firstLookUs: number | null = null;
  #doublings = 0;
  #decidedInRegency = true;

  constructor(options: PatienceOptions) {
    this.#self = options.self;
    this.#baseUs = options.requestTimeoutMs * 1000;
    const heartbeatsUs = SILENT_HEARTBEATS * options.statusIntervalMs * 1000;
    this.#silentUs = Math.max(SILENT_TIMEOUTS * this.#baseUs, heartbeatsUs);
  }

  /** The present T, in microseconds. */
  get timeoutUs(): number {
    return this.#baseUs * 2 ** this.#doublings;
  }

  heard(replica: ReplicaId, nowUs: number): void {
    this.#heardUs.set(replica, nowUs);
  }

  /** Returns T for this member as a leader, in microseconds. If the member is silent, this is the first value of T. */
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

  /** Call this when another regency is installed. T doubles if nothing was decided in the previous regency. */
  installed(): void {
    if (!this.#decidedInRegency && this.#doublings < DOUBLINGS_MAX) this.#doublings++;
    this.#decidedInRegency = false;
  }
}
