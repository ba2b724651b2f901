/**
 * The backstop (protocol section 5, "The backstop"): the time at which a confirmed request that is still pending makes this replica
 * suspect the acting leader, whatever else has happened. The longest wait of the guarantees follows from it alone.
 *
 * Invariants
 * 1. A request's time is computed once in each regency, and never moves. No proposal, decision, allowance, debt or change of turn is an
 *    input.
 * 2. It doubles after this request's own backstop has expired. Otherwise it doubles only after more stalled regencies than f
 *    members can cause, because on such a network each new request would end the next regency too.
 * 3. A replica that lags first decides what was provable at the expiry, and no more.
 * 4. A leader that returns gets only the time that it had left, until the request has expired under more than f leaders. With the STOP of a
 *    recovered replica, a faulty member can choose the next regency (decision 015).
 */

import { REQUEST_BYTES_MAX } from "../../../protocol/base/limits.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { DOUBLINGS_MAX, SMALL_ENTRY_BYTES, TIMES_T } from "./timing.ts";

export interface BackstopSettings {
  readonly requestTimeoutUs: number;
  /** At the minimum rate of a link. */
  readonly usPerByte: number;
}

/** What a request may have to wait for at a correct leader. It is fixed when the request becomes urgent. */
export interface Place {
  readonly small: boolean;
  readonly bytes: number;
  /** The accounts with an urgent request, its own included. */
  readonly accounts: number;
  /**
   * Itself and the pending requests that its account has sent to this replica; for a large request only the large ones. Forwarded ones do not
   * count, because a leader could have kept them from calls that were given up long ago.
   */
  readonly rank: number;
  /** Like `rank`, but with the forwarded ones. Only the inclusion rule uses it. */
  readonly backlog: number;
}

export interface Backstopped {
  /** Identifies the pending request. */
  readonly request: object;
  readonly confirmedUs: number;
  readonly place: Place;
}

export interface Heights {
  readonly decided: number;
  /** The highest instance whose decision correct members can prove. */
  readonly provable: number;
}

interface Timer {
  readonly regency: number;
  readonly leader: ReplicaId;
  /** The time that each earlier leader had left; 0 if the request expired under it. */
  readonly leftUs: ReadonlyMap<ReplicaId, number>;
  readonly expiries: number;
  readonly expiresUs: number;
  /** `Heights.provable` at the expiry; null before. */
  provable: number | null;
}

const NO_LEADERS: Timer["leftUs"] = new Map();

/** The running batch may be the largest, and each account may be ahead with `rank` requests of the same size. */
export function backstopUs({ requestTimeoutUs, usPerByte }: BackstopSettings, place: Place): number {
  const { small, bytes, accounts, rank } = place;
  const eachUs = small
    ? SMALL_ENTRY_BYTES * usPerByte
    : Math.max(bytes * usPerByte, TIMES_T.largeTurn * requestTimeoutUs);
  return TIMES_T.backstop * requestTimeoutUs + REQUEST_BYTES_MAX * usPerByte + accounts * rank * eachUs;
}

export class Backstop {
  readonly #settings: BackstopSettings;
  readonly #f: number;
  readonly #timers = new WeakMap<object, Timer>();
  /** Counts the installed regencies, not their numbers. */
  #regency = 0;
  #regencySinceUs: number | null = null;
  #leader: ReplicaId;
  /** A confirmed request has waited for T in this regency. */
  #isStalled = false;
  /** The stalled regencies that have ended since the last decision. */
  #undecided = 0;

  constructor(settings: BackstopSettings, { f, leader }: { readonly f: number; readonly leader: ReplicaId }) {
    this.#leader = leader;
    this.#settings = settings;
    this.#f = f;
  }

  regencyInstalled(nowUs: number, leader: ReplicaId): void {
    this.#regency++;
    this.#leader = leader;
    if (this.#isStalled) this.#undecided++;
    this.#isStalled = false;
    this.#regencySinceUs = nowUs;
  }

  decided(): void {
    this.#undecided = 0;
  }

  /** Starts the timers of new requests, so call it regularly with all confirmed ones. */
  hasExpired(confirmed: Iterable<Backstopped>, nowUs: number, { decided, provable }: Heights): boolean {
    this.#regencySinceUs ??= nowUs;
    let expired = false;
    for (const each of confirmed) {
      const timer = this.#timerOf(each, this.#regencySinceUs);
      this.#isStalled ||= nowUs - Math.max(each.confirmedUs, this.#regencySinceUs) >= this.#settings.requestTimeoutUs;
      if (nowUs < timer.expiresUs) continue;
      timer.provable ??= provable;
      expired ||= decided >= timer.provable;
    }
    return expired;
  }

  #timerOf({ request, confirmedUs, place }: Backstopped, regencySinceUs: number): Timer {
    const known = this.#timers.get(request);
    if (known?.regency === this.#regency) return known;
    const { expiries, leftUs } = known ? this.#carryOver(known, regencySinceUs) : { expiries: 0, leftUs: NO_LEADERS };
    const leader = this.#leader;
    const keptUs = expiries <= this.#f ? leftUs.get(leader) : undefined;
    // A faulty member can spoil two regencies under rotating leaders, and a client with wrong MACs one more.
    const stalls = this.#undecided - (2 * this.#f + 1);
    const times = 2 ** Math.min(DOUBLINGS_MAX, Math.max(expiries, stalls));
    const expiresUs = Math.max(confirmedUs, regencySinceUs) + (keptUs ?? times * backstopUs(this.#settings, place));
    const timer = { regency: this.#regency, leader, leftUs, expiries, expiresUs, provable: null };
    this.#timers.set(request, timer);
    return timer;
  }

  #carryOver(ended: Timer, endUs: number): Pick<Timer, "expiries" | "leftUs"> {
    const { leader, leftUs, expiries } = ended;
    const hasExpired = ended.provable !== null;
    const isRepeated = expiries <= this.#f && leftUs.get(leader) === 0;
    return {
      expiries: expiries + (hasExpired && !isRepeated ? 1 : 0),
      leftUs: new Map(leftUs).set(leader, hasExpired || isRepeated ? 0 : Math.max(1, ended.expiresUs - endUs)),
    };
  }
}
