/** The journal writes in progress, and how long a sync currently takes (protocol section 5, "Slow links and disks"). */
import type { Ticket } from "./contract.ts";

/** The caps limit how far one stall extends the deadlines. The higher one applies only until a later sync is faster. */
const SYNC_US_MAX = 10_000_000;
export const SLOWNESS_US_MAX = 60_000_000;
/** A slow sync is remembered for this many times its duration. */
export const KEPT_TIMES = 4;
/**
 * A disk that seems slower than this is probed once it has been idle for `PROBE_IDLE_US`, because a hung leader causes
 * no sync.
 */
const PROBED_US_MIN = 1_000_000;
const PROBE_IDLE_US = 8_000_000;
/**
 * A sync may take this many times as long as a probe, which writes no data. With a small factor, members whose disks
 * stay slow would forget that while they wait for slower ones, and replace every leader.
 */
const PROBE_TIMES = 12;

export class JournalWrites {
  /** When each write began. */
  readonly #open = new Map<Ticket, number>();
  #slowestUs = 0;
  #keptUntilUs = 0;
  #lastUs = 0;
  #endedUs = 0;
  #probedUs: number | null = null;
  #probeEndedUs = 0;

  begin(ticket: Ticket, nowUs: number): void {
    // The time is unknown before the first tick.
    this.#open.set(ticket, nowUs || Number.POSITIVE_INFINITY);
  }

  end(ticket: Ticket, nowUs: number): void {
    const sinceUs = this.#open.get(ticket) ?? nowUs;
    this.#open.delete(ticket);
    this.#endedUs = nowUs;
    this.#lastUs = Math.min(SLOWNESS_US_MAX, Math.max(0, nowUs - sinceUs));
    const tookUs = Math.min(SYNC_US_MAX, this.#lastUs);
    if (nowUs + KEPT_TIMES * tookUs >= this.#keptUntilUs) {
      this.#slowestUs = tookUs;
      this.#keptUntilUs = nowUs + KEPT_TIMES * tookUs;
    }
  }

  /** True if the caller must now probe the disk. */
  beginProbe(nowUs: number): boolean {
    const idleUs = nowUs - Math.max(this.#endedUs, this.#probeEndedUs);
    if (this.#probedUs !== null || this.#open.size > 0 || idleUs < PROBE_IDLE_US) return false;
    if (this.syncUs(nowUs) > PROBED_US_MIN) this.#probedUs = nowUs;
    return this.#probedUs !== null;
  }

  /** Caps the remembered syncs by the probe's duration. True if that lowers them: the disk has become much faster. */
  endProbe(nowUs: number): boolean {
    const capUs = PROBE_TIMES * (nowUs - (this.#probedUs ?? nowUs));
    const hasRecovered = capUs < this.syncUs(nowUs, SLOWNESS_US_MAX);
    this.#lastUs = Math.min(this.#lastUs, capUs);
    this.#slowestUs = Math.min(this.#slowestUs, capUs);
    [this.#probeEndedUs, this.#probedUs] = [nowUs, null];
    return hasRecovered;
  }

  /** Includes the write in progress, so that the first slow one counts too. */
  syncUs(nowUs: number, mostUs = SYNC_US_MAX): number {
    const [oldestUs = nowUs] = this.#open.values();
    const recentUs = nowUs < this.#keptUntilUs ? this.#slowestUs : 0;
    const lastUs = nowUs < this.#endedUs + KEPT_TIMES * Math.min(mostUs, this.#lastUs) ? this.#lastUs : 0;
    return Math.min(mostUs, Math.max(recentUs, lastUs, nowUs - oldestUs));
  }
}
