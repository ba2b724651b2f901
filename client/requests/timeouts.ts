/**
 * Decides when a call times out. A call's own `timeoutMs` is exact. The connection's default excludes time spent on
 * earlier calls, so a burst of any size can finish, but still expires if the cluster answers nothing. No call times out
 * right after the event loop was blocked.
 */
import { graceMs } from "../base/clock.ts";
import { type Call, type InFlight, isUnordered } from "./call.ts";

const RECENT_MS = 200;

export class Timeouts {
  /** The time of the last ordered or unordered answer, from which default timeouts count. */
  #ordered = Number.NEGATIVE_INFINITY;
  #unordered = Number.NEGATIVE_INFINITY;
  #oldest: InFlight | undefined;
  #oldestSince = Number.NEGATIVE_INFINITY;
  #blocked = { from: 0, graceUntil: Number.NEGATIVE_INFINITY, lateMs: 0 };

  /** Restarts the timeout when an ordered request is sent and no other is pending. */
  begin(now: number): void {
    this.#ordered = now;
  }

  /**
   * Records that a task planned at `plannedAt` ran `lateMs` late. Calls that had not timed out by then get a grace
   * period.
   */
  late(plannedAt: number, now: number, lateMs: number): void {
    const moreMs = graceMs(lateMs);
    if (moreMs > 0) this.#blocked = { from: plannedAt, graceUntil: now + moreMs, lateMs };
  }

  /** How long this program was blocked just before a call timed out, or 0. */
  blockedMs(now: number): number {
    return now < this.#blocked.graceUntil + RECENT_MS ? this.#blocked.lateMs : 0;
  }

  served({ lane }: InFlight, now: number): void {
    if (isUnordered(lane)) this.#unordered = now;
    else this.#ordered = now;
  }

  /** Progress over a slow link extends timeouts like an answer at the time `at`. */
  progressed(entry: InFlight, at: number): void {
    entry.heldSince = Math.max(entry.heldSince, at);
    this.served(entry, Math.max(at, isUnordered(entry.lane) ? this.#unordered : this.#ordered));
  }

  /** The oldest pending ordered request, as of the last `trackOldest`. */
  get oldest(): InFlight | undefined {
    return this.#oldest;
  }

  /** Tracks the oldest pending request. `ordered` is sorted by sequence number. */
  trackOldest(ordered: IteratorObject<InFlight>, now: number): void {
    const oldest = ordered.find(({ open, abandoned }) => open !== 0 && !abandoned);
    if (oldest === this.#oldest) return;
    this.#oldest = oldest;
    this.#oldestSince = now;
  }

  /** When the call times out if no other answer comes first. */
  endOf({ timeoutAt, ownMs, entry, lane }: Call): number {
    const end = ownMs === 0 ? timeoutAt : Math.max(timeoutAt, this.#countedFrom(entry, lane) + ownMs);
    return end > this.#blocked.from ? Math.max(end, this.#blocked.graceUntil) : end;
  }

  /** Answers to other requests extend a call's timeout, unless its request is the oldest pending one. */
  #countedFrom(entry: InFlight | null, lane: Call["lane"]): number {
    const served = isUnordered(lane) ? this.#unordered : this.#ordered;
    if (entry === null) return served;
    // Unordered requests do not queue behind others, so later answers do not extend their timeout.
    if (isUnordered(lane)) return Math.min(served, entry.heldSince);
    return entry === this.#oldest ? Math.min(served, Math.max(this.#oldestSince, entry.heldSince)) : served;
  }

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
