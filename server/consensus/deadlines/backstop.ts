/**
 * The backstop (protocol section 5, "The backstop"): the time at which a confirmed request that is still pending makes this replica
 * suspect the acting leader, whatever else has happened. The longest wait of the guarantees follows from it alone.
 *
 * Invariants
 * 1. A request's time is computed once in each regency, and never moves. No proposal, decision, allowance, debt or change of turn is an
 *    input.
 * 2. It doubles after this request's own backstop has expired. Otherwise it doubles only after more regencies without a decision than f
 *    members can cause, because on such a network each new request would end the next regency too.
 * 3. A replica that lags first decides what was provable at the expiry, and no more.
 */
import { REQUEST_BYTES_MAX } from "../../../protocol/base/limits.ts";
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
  readonly expiries: number;
  readonly expiresUs: number;
  /** `Heights.provable` at the expiry; null before. */
  provable: number | null;
}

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
  /** The regencies installed since the last decision. */
  #undecided = 0;

  constructor(settings: BackstopSettings, f: number) {
    this.#settings = settings;
    this.#f = f;
  }

  regencyInstalled(nowUs: number): void {
    this.#regency++;
    this.#undecided++;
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
      if (nowUs < timer.expiresUs) continue;
      timer.provable ??= provable;
      expired ||= decided >= timer.provable;
    }
    return expired;
  }

  #timerOf({ request, confirmedUs, place }: Backstopped, regencySinceUs: number): Timer {
    const known = this.#timers.get(request);
    if (known?.regency === this.#regency) return known;
    const expiries = known ? known.expiries + (known.provable === null ? 0 : 1) : 0;
    // A faulty member can spoil two regencies under rotating leaders, and a client with wrong MACs one more.
    const stalls = this.#undecided - (2 * this.#f + 1);
    const times = 2 ** Math.min(DOUBLINGS_MAX, Math.max(expiries, stalls));
    const expiresUs = Math.max(confirmedUs, regencySinceUs) + times * backstopUs(this.#settings, place);
    const timer = { regency: this.#regency, expiries, expiresUs, provable: null };
    this.#timers.set(request, timer);
    return timer;
  }
}
