/** The journal writes in progress, and how long a sync currently takes (protocol section 5, "Slow links and disks"). */
import { assert } from "../../../protocol/base/errors.ts";
import type { Ticket } from "./contract.ts";

/** The caps limit how far one stall extends the deadlines. The higher one applies only until a later sync is faster. */
const SYNC_US_MAX = 10_000_000;
export const SLOWNESS_US_MAX = 60_000_000;
/** A slow sync is remembered for this many times its duration. */
export const KEPT_TIMES = 4;

export class JournalWrites {
  readonly #open = new Map<Ticket, { readonly sinceUs: number; readonly onDisk: () => void }>();
  #slowestUs = 0;
  #keptUntilUs = 0;
  #lastUs = 0;
  #endedUs = 0;

  begin(ticket: Ticket, nowUs: number, onDisk: () => void): void {
    // The time is unknown before the first tick.
    this.#open.set(ticket, { sinceUs: nowUs || Number.POSITIVE_INFINITY, onDisk });
  }

  end(ticket: Ticket, nowUs: number): void {
    const write = this.#open.get(ticket);
    assert(write, "journaled: unknown ticket");
    this.#open.delete(ticket);
    this.#endedUs = nowUs;
    this.#lastUs = Math.min(SLOWNESS_US_MAX, Math.max(0, nowUs - write.sinceUs));
    const tookUs = Math.min(SYNC_US_MAX, this.#lastUs);
    if (nowUs + KEPT_TIMES * tookUs >= this.#keptUntilUs) {
      this.#slowestUs = tookUs;
      this.#keptUntilUs = nowUs + KEPT_TIMES * tookUs;
    }
    write.onDisk();
  }

  /** Includes the write in progress, so that the first slow one counts too. */
  syncUs(nowUs: number, mostUs = SYNC_US_MAX): number {
    const [oldest] = this.#open.values();
    const recentUs = nowUs < this.#keptUntilUs ? this.#slowestUs : 0;
    const lastUs = nowUs < this.#endedUs + KEPT_TIMES * Math.min(mostUs, this.#lastUs) ? this.#lastUs : 0;
    return Math.min(mostUs, Math.max(recentUs, lastUs, nowUs - (oldest?.sinceUs ?? nowUs)));
  }
}
