/**
 * Decides when a call times out. A call with its own `timeoutMs` ends after exactly that time. For other calls the connection's `timeoutMs`
 * applies, which does not count the time in which the cluster answers earlier calls. So a client can issue any number of calls at the same
 * time. A call still times out if the cluster answers nothing for `timeoutMs`. No call times out right after this program was blocked.
 */
import { graceMs } from "../base/blocked.ts";
import { type Call, type InFlight, isUnordered } from "./call.ts";

const RECENT_MS = 200;

export class Timeouts {
  /**
   * The time-outs of ordered calls count from this time: the time of the last answer to an ordered request. But if the client sends an
   * ordered request while no other one is unfinished, the time-outs count from that moment.
   */
  #ordered = Number.NEGATIVE_INFINITY;
  #unordered = Number.NEGATIVE_INFINITY;
  /** The oldest unfinished ordered request. `#oldestSince` is the time at which it became the oldest. */
  #oldest: InFlight | undefined;
  #oldestSince = Number.NEGATIVE_INFINITY;
  #blocked = { from: 0, graceUntil: Number.NEGATIVE_INFINITY, lateMs: 0 };

  /**
   * Call this when an ordered request is sent while no other ordered request is unfinished. Time-outs count from this moment. So they do
   * not include the time for which the caller kept the event loop busy before.
   */
  begin(now: number): void {
    this.#ordered = now;
  }

  /** Something that was planned at `plannedAt` runs now, `lateMs` too late. Calls whose time had not ended then get a grace. */
  late(plannedAt: number, now: number, lateMs: number): void {
    const moreMs = graceMs(lateMs);
    if (moreMs > 0) this.#blocked = { from: plannedAt, graceUntil: now + moreMs, lateMs };
  }

  /** For how long this program was blocked just before a call timed out, or 0. */
  blockedMs(now: number): number {
    return now < this.#blocked.graceUntil + RECENT_MS ? this.#blocked.lateMs : 0;
  }

  /** Call this when a request got its result. */
  served({ lane }: InFlight, now: number): void {
    if (isUnordered(lane)) this.#unordered = now;
    else this.#ordered = now;
  }

  /** Finds the oldest unfinished ordered request. The requests come in the order of their sequences. */
  look(ordered: Iterable<InFlight>, now: number): void {
    let oldest: InFlight | undefined;
    for (const entry of ordered) {
      if (entry.open === 0 || entry.abandoned) continue;
      oldest = entry;
      break;
    }
    if (oldest === this.#oldest) return;
    this.#oldest = oldest;
    this.#oldestSince = now;
  }

  /** Returns the time at which the call times out if the cluster answers no other request before that time. */
  endOf({ timeoutAt, ownMs, entry, lane }: Call): number {
    const end = ownMs === 0 ? timeoutAt : Math.max(timeoutAt, this.#countedFrom(entry, lane) + ownMs);
    return end > this.#blocked.from ? Math.max(end, this.#blocked.graceUntil) : end;
  }

  /**
   * Returns the time from which the call's `ownMs` counts. Normally, this is the time at which the cluster last answered a request of
   * the same kind, ordered or unordered. So a call does not time out while the cluster answers earlier requests. But if the call's own
   * request is the oldest one without an answer, answers to other requests do not give the call more time.
   */
  #countedFrom(entry: InFlight | null, lane: Call["lane"]): number {
    const served = isUnordered(lane) ? this.#unordered : this.#ordered;
    if (entry === null) return served;
    // An unordered request does not wait for earlier requests. So after the client has sent it, answers to other requests do not give the
    // call more time. If the request gets no answer soon, the client sends it again.
    if (isUnordered(lane)) return Math.min(served, entry.sentAt);
    return entry === this.#oldest ? Math.min(served, Math.max(this.#oldestSince, entry.heldSince)) : served;
  }

  /** Returns the calls of a request that have timed out. */
  overdue(entry: InFlight, now: number): Call[] {
    if (now < entry.timeoutAt || entry.abandoned) return [];
    const overdue: Call[] = [];
    entry.timeoutAt = Number.POSITIVE_INFINITY;
    for (const call of entry.calls) {
      if (call.done) continue;
      const end = this.endOf(call);
      if (now >= end) overdue.push(call);
      else entry.timeoutAt = Math.min(entry.timeoutAt, end);
    }
    return overdue;
  }
}
