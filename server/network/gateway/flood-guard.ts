/**
 * Cuts off clients that *flood*: they send many times their share, and continue although they are refused (protocol
 * section 8, "Floods"). Even refusals take time, and the WebSocket libraries cannot pause one connection. So the
 * client's connections are closed, and it is *barred* from new ones for a while. Traffic is measured in time windows.
 *
 * Invariants:
 * 1. A client is never cut off if it is the only one, if at least half of the others send as much, or if it was refused
 *    in fewer than `STRIKES` consecutive windows.
 * 2. A client that pauses after BUSY is never cut off, however much it has to send.
 * 3. Memory is bounded by the clients of the last `PRESENT_MS`, and by `OFFENDERS_MAX`.
 * 4. A client here is an account. A flood of its added clients alone spares the parent, which must be able to revoke
 *    them.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { evictOldest } from "../../../protocol/base/eviction.ts";
import { REQUEST_COST } from "../../../protocol/base/limits.ts";
import { requestCost } from "../../consensus/queue/admission.ts";
import { lowerMedian } from "../../consensus/state/median.ts";

const WINDOW_MS = 250;
/** Consecutive windows of flooding after which a client is cut off. */
const STRIKES = 4;
/** A client still counts this long after its last request: a flood starves the others, who then send nothing either. */
const PRESENT_MS = 2 * STRIKES * WINDOW_MS;
/** A flood exceeds this multiple of both the client's fair share and the median client's traffic. */
const SHARES = 8;
/** Traffic counts as a flood only if its refused requests cost at least this much per window. */
const AWAY_COST_MIN = 500 * REQUEST_COST;
/** The initial ban. It doubles each time up to `BARRED_MS_MAX`, and resets after `FORGIVEN_MS` without a ban. */
const BARRED_MS_MIN = 10_000;
const BARRED_MS_MAX = 60_000;
const FORGIVEN_MS = 120_000;
const OFFENDERS_MAX = 1_024;

interface Traffic {
  came: number;
  away: number;
  parentAway: number;
}

interface Offence {
  readonly untilMs: number;
  readonly barredMs: number;
  readonly sparesParent: boolean;
}

export class FloodGuard {
  readonly #cutOff: (client: Digest) => void;
  #traffic = new Map<Digest, Traffic>();
  /** What each client sent in its last window. */
  readonly #present = new Map<Digest, { readonly came: number; readonly windowMs: number }>();
  #strikes = new Map<Digest, number>();
  readonly #offences = new Map<Digest, Offence>();
  #windowMs = Number.NEGATIVE_INFINITY;

  /** `cutOff` is called to close the connections of a newly banned client. */
  constructor(cutOff: (client: Digest) => void) {
    this.#cutOff = cutOff;
  }

  recordRequest(client: Digest, bytes: number, nowMs: number): void {
    if (nowMs >= this.#windowMs + WINDOW_MS) this.#judge(nowMs);
    this.#of(client).came += requestCost(bytes, 0);
  }

  /** Records a shed request. Must be called even if the client gets no BUSY. */
  turnedAway(client: Digest, bytes: number, isAdded = false): void {
    this.#of(client).away += requestCost(bytes, 0);
    if (!isAdded) this.#of(client).parentAway += requestCost(bytes, 0);
  }

  barred(client: Digest, nowMs: number, isAdded = false): boolean {
    const offence = this.#offences.get(client);
    return offence !== undefined && nowMs < offence.untilMs && (isAdded || !offence.sparesParent);
  }

  #of(client: Digest): Traffic {
    const traffic = this.#traffic.get(client) ?? { came: 0, away: 0, parentAway: 0 };
    if (traffic.came === 0) this.#traffic.set(client, traffic);
    return traffic;
  }

  /**
   * Gives a *strike* to each client that flooded in the window that has ended. Earlier strikes count only if the
   * windows are adjacent.
   */
  #judge(nowMs: number): void {
    const isConsecutive = nowMs < this.#windowMs + 2 * WINDOW_MS;
    const traffic = this.#traffic;
    const strikes = isConsecutive ? this.#strikes : new Map<Digest, number>();
    this.#traffic = new Map();
    this.#strikes = new Map();
    const present = this.#present;
    let served = 0;
    for (const [client, { came, away }] of traffic) {
      served += came - away;
      present.set(client, { came, windowMs: this.#windowMs });
    }
    for (const [client, { windowMs }] of present) if (windowMs < this.#windowMs - PRESENT_MS) present.delete(client);
    this.#windowMs = nowMs;
    // Using the median avoids false positives under general overload or during a stall.
    const typical = lowerMedian([...present.values()].map(({ came }) => came)) ?? 0;
    const most = SHARES * Math.max(served / present.size, typical);
    for (const [client, { came, away, parentAway }] of traffic) {
      if (came <= most || away < AWAY_COST_MIN) continue;
      const count = (strikes.get(client) ?? 0) + 1;
      if (count < STRIKES) this.#strikes.set(client, count);
      else this.#bar(client, nowMs, parentAway < AWAY_COST_MIN);
    }
  }

  #bar(client: Digest, nowMs: number, sparesParent: boolean): void {
    const before = this.#offences.get(client);
    const again = before && nowMs < before.untilMs + FORGIVEN_MS;
    const barredMs = again ? Math.min(BARRED_MS_MAX, 2 * before.barredMs) : BARRED_MS_MIN;
    this.#offences.delete(client);
    this.#offences.set(client, { untilMs: nowMs + barredMs, barredMs, sparesParent });
    evictOldest(this.#offences, OFFENDERS_MAX);
    this.#cutOff(client);
  }
}
