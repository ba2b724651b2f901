/**
 * This file records how fast and reliable each member has been as a leader. It is used in views where leaders take turns (protocol
 * section 5, "Leaders in turn"). These are this replica's own observations. They only decide when this replica sends a STOP, so they cannot
 * break agreement.
 *
 * Invariants
 *  1. A leader is compared with the usual pace of the *other* leaders. So neither the leader itself nor f lying members can make the
 *     allowed times longer.
 *  2. The delays of a leader are added up, and instances that are faster than allowed reduce the sum. So however a leader distributes its
 *     delays, it is replaced once the sum exceeds its *budget* (`SHARE_BUDGET`).
 *  3. At most f members are on probation: those that failed last. So at least n-f members get the full timeouts, and some of these members
 *     are correct.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { lowerMedian } from "../state/median.ts";

/** The pace of a leader is the median duration of this many of its last instances. */
const WINDOW = 8;
/** An instance may take this many times as long as it usually takes with the other leaders. */
const TIMES_SUSTAINED = 4;
/** The part of T that an instance may always take. */
const SHARE_ALWAYS_ALLOWED = 1 / 50;
/** The part of T that an instance may take while no other leader has been measured. */
const SHARE_UNCOMPARED = 1 / 10;
/** The *budget* of a leader: the part of T by which it may be late in total. */
const SHARE_BUDGET = 1 / 2;
/** Each request in a batch may make the instance longer by this many microseconds, for signatures, links and disks. */
const US_PER_REQUEST = 100;
/** Each byte in a batch may make the instance longer by this many microseconds, mostly for links and disks. */
const US_PER_BYTE = 0.06;
/** For a leader on probation, the timeouts for requests and proposals are only this part of the usual ones. */
export const PROBATION_PATIENCE = 1 / 16;
/** The budget of a leader on probation is only this part of the usual budget (`SHARE_BUDGET`). */
const PROBATION_BUDGET = 1 / 8;
/** Probation ends after the leader has led as many instances as a turn has, but at least this many. */
const PROBATION_INSTANCES_MIN = 100;

/** One instance that a leader proposed and that was decided. */
export interface LedInstance {
  readonly leader: ReplicaId;
  /** The earliest time at which the leader could have proposed the instance. Null if none of its requests waited at this replica. */
  readonly startedUs: number | null;
  readonly requests: number;
  readonly bytes: number;
}

export class LeaderRecord {
  readonly #f: number;
  readonly #probationInstances: number;
  readonly #baseUs: number;
  /** The durations of the last instances of each leader. */
  readonly #times = new Map<ReplicaId, number[]>();
  /** The total time by which each leader has been late. */
  readonly #lateUs = new Map<ReplicaId, number>();
  /**
   * The members that failed last as leaders, and how many instances each of them has led since then. The member whose last failure is the
   * oldest comes first.
   */
  readonly #failed = new Map<ReplicaId, number>();

  constructor(options: { readonly f: number; readonly rotation: number; readonly requestTimeoutMs: number }) {
    this.#f = options.f;
    this.#probationInstances = Math.max(PROBATION_INSTANCES_MIN, options.rotation);
    this.#baseUs = options.requestTimeoutMs * 1_000;
  }

  get onProbation(): readonly ReplicaId[] {
    return [...this.#failed.keys()].sort((a, b) => a - b);
  }

  isOnProbation(leader: ReplicaId): boolean {
    return this.#failed.has(leader);
  }

  /** Adds a decided instance to the record of its leader. The instance took `tookUs`, which is null if that time is not known. */
  led({ leader, requests, bytes }: LedInstance, tookUs: number | null): void {
    this.#redeem(leader);
    if (tookUs === null) return;
    const allowedUs = this.#allowedUs(leader) + requests * US_PER_REQUEST + bytes * US_PER_BYTE;
    this.#lateUs.set(leader, Math.max(0, (this.#lateUs.get(leader) ?? 0) + tookUs - allowedUs));
    this.#times.set(leader, [...(this.#times.get(leader) ?? []), tookUs].slice(-WINDOW));
  }

  #redeem(leader: ReplicaId): void {
    const since = this.#failed.get(leader);
    if (since === undefined) return;
    if (since + 1 >= this.#probationInstances) this.#failed.delete(leader);
    else this.#failed.set(leader, since + 1);
  }

  /** Call this when another regency was installed while this member was the acting replica. The member is then on probation. */
  failed(leader: ReplicaId): void {
    this.#lateUs.delete(leader);
    this.#failed.delete(leader);
    this.#failed.set(leader, 0);
    for (const oldest of this.#failed.keys()) {
      if (this.#failed.size <= this.#f) break;
      this.#failed.delete(oldest);
    }
  }

  /** Returns true if this leader has been late in total by more than its budget allows. */
  isSlow(leader: ReplicaId): boolean {
    const budgetUs = this.#baseUs * SHARE_BUDGET * (this.isOnProbation(leader) ? PROBATION_BUDGET : 1);
    return (this.#lateUs.get(leader) ?? 0) > budgetUs;
  }

  /**
   * Returns how long an instance may take: a few times what it takes with other leaders, but at least a minimum that every machine may
   * need.
   */
  #allowedUs(leader: ReplicaId): number {
    const compared = [...this.#times].filter(([other, times]) => other !== leader && times.length >= WINDOW);
    const paceUs = lowerMedian(compared.flatMap(([, times]) => lowerMedian(times) ?? []));
    if (paceUs === null) return this.#baseUs * SHARE_UNCOMPARED;
    return Math.max(this.#baseUs * SHARE_ALWAYS_ALLOWED, TIMES_SUSTAINED * paceUs);
  }
}
