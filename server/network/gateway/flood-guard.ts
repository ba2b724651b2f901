/**
 * Decides which clients are cut off for flooding: their connections are closed, and new ones are refused for a while (protocol
 * section 8, "Floods"). A client *floods* this replica if it sends many times its share of the traffic, and continues although its requests
 * are refused. To refuse one frame costs little. But many frames per second take the time that this replica needs for other clients. The
 * WebSocket libraries cannot stop reading from a single connection, so the gateway closes the connection. The decision depends on how much
 * traffic arrived and how much was refused in each time window.
 *
 * Invariants:
 * 1. A client is never cut off if it is the only one, if at least half of the other clients send as much as it does, or if its requests
 *    were refused in fewer than `STRIKES` consecutive windows.
 * 2. A client that pauses after BUSY is never cut off, however many commands it has to send.
 * 3. The memory use is limited by the number of clients that sent something in this window, and by `OFFENDERS_MAX`.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { REQUEST_COST } from "../../../protocol/base/limits.ts";
import { requestCost } from "../../consensus/queue/admission.ts";
import { lowerMedian } from "../../consensus/state/median.ts";

const WINDOW_MS = 250;
/** A client is cut off when it flooded this replica in this many consecutive time windows. */
const STRIKES = 4;
/**
 * A client counts as flooding only if it sends more than this many times its share of the served traffic, and more than this many times the
 * median of all clients.
 */
const SHARES = 8;
/**
 * A client counts as flooding only if the refused part of its traffic costs at least this much in a window. Less does not disturb other
 * clients.
 */
const AWAY_COST_MIN = 500 * REQUEST_COST;
/**
 * How long a client is cut off the first time. Each further time is twice as long, up to `BARRED_MS_MAX`. If the client was not cut off
 * during the last `FORGIVEN_MS`, the next time counts as the first one.
 */
const BARRED_MS_MIN = 10_000;
const BARRED_MS_MAX = 60_000;
const FORGIVEN_MS = 120_000;
const OFFENDERS_MAX = 1_024;

interface Traffic {
  came: number;
  away: number;
}

interface Offence {
  readonly untilMs: number;
  readonly barredMs: number;
}

export class FloodGuard {
  readonly #cutOff: (client: Digest) => void;
  #traffic = new Map<Digest, Traffic>();
  /** For each client, the number of consecutive time windows in which it flooded this replica with requests. */
  #strikes = new Map<Digest, number>();
  readonly #offences = new Map<Digest, Offence>();
  #windowMs = Number.NEGATIVE_INFINITY;

  /** `cutOff` closes every connection of a client. */
  constructor(cutOff: (client: Digest) => void) {
    this.#cutOff = cutOff;
  }

  /** Records a frame of this many bytes. */
  came(client: Digest, bytes: number, nowMs: number): void {
    if (nowMs >= this.#windowMs + WINDOW_MS) this.#judge(nowMs);
    this.#of(client).came += requestCost(bytes, 0);
  }

  /** Records that there was no room for a request. Must be called even if the client gets no answer BUSY. */
  turnedAway(client: Digest, bytes: number): void {
    this.#of(client).away += requestCost(bytes, 0);
  }

  /** Returns true while the client is cut off. */
  barred(client: Digest, nowMs: number): boolean {
    return nowMs < (this.#offences.get(client)?.untilMs ?? Number.NEGATIVE_INFINITY);
  }

  #of(client: Digest): Traffic {
    let traffic = this.#traffic.get(client);
    if (!traffic) {
      traffic = { came: 0, away: 0 };
      this.#traffic.set(client, traffic);
    }
    return traffic;
  }

  /**
   * Decides which clients flooded this replica in the time window that has ended. A client gets a *strike* for each window in which it
   * floods. Its earlier strikes count only if this window directly follows the last window that was judged.
   */
  #judge(nowMs: number): void {
    const inTurn = nowMs < this.#windowMs + 2 * WINDOW_MS;
    const traffic = this.#traffic;
    const strikes = inTurn ? this.#strikes : new Map<Digest, number>();
    this.#traffic = new Map();
    this.#strikes = new Map();
    this.#windowMs = nowMs;
    let served = 0;
    for (const { came, away } of traffic.values()) served += came - away;
    // The median protects clients that send as much as the others. So no client counts as flooding if all clients send more than this
    // replica can serve, or if this replica serves nobody for a moment.
    const typical = lowerMedian([...traffic.values()].map(({ came }) => came)) ?? 0;
    const most = SHARES * Math.max(served / traffic.size, typical);
    for (const [client, { came, away }] of traffic) {
      if (came <= most || away < AWAY_COST_MIN) continue;
      const count = (strikes.get(client) ?? 0) + 1;
      if (count < STRIKES) this.#strikes.set(client, count);
      else this.#bar(client, nowMs);
    }
  }

  #bar(client: Digest, nowMs: number): void {
    const before = this.#offences.get(client);
    const again = before && nowMs < before.untilMs + FORGIVEN_MS;
    const barredMs = again ? Math.min(BARRED_MS_MAX, 2 * before.barredMs) : BARRED_MS_MIN;
    this.#offences.delete(client);
    this.#offences.set(client, { untilMs: nowMs + barredMs, barredMs });
    const [oldest] = this.#offences.keys();
    if (this.#offences.size > OFFENDERS_MAX && oldest !== undefined) this.#offences.delete(oldest);
    this.#cutOff(client);
  }
}
