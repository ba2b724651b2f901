/**
 * Decides whether a cache is stale (docs/internals/store.md, "Caches"). A *check* reads the store's revision from a
 * quorum, and ends when the cache has reached it. Invariants:
 * 1. A cache that is not stale has every write that was acknowledged more than `AGE_MS_MAX` ago. The age counts from
 *    the start of a check, on this machine's clocks, so delayed or repeated answers cannot lower it.
 * 2. After a loss, only a check that began later makes the cache current.
 */

import { onAbort, pause } from "../base/cancelling.ts";
import { type Moment, msBetween, readMoment } from "../base/moment.ts";
import type { Clock, Scheduled } from "../base/ports.ts";
import type { StaleListener } from "./cache-types.ts";

export const CHECK_MS = 10_000;
/** A check may begin `CHECK_MS` after the last one, and then wait as long for the watch's next report. */
const AGE_MS_MAX = 3 * CHECK_MS;
/** The minimum interval of checks. */
const AGAIN_MS = 500;
const TOO_OLD = `no quorum has confirmed the contents of the cache for ${AGE_MS_MAX / 1_000} s`;

export class Freshness {
  readonly #clock: Clock;
  readonly #tell: StaleListener;
  #confirmed: Moment;
  /** What the listeners know. */
  #isLost = false;
  #isWatching = true;
  #losses = 0;
  #expiry: Scheduled | undefined;
  #pause = new AbortController();

  /** The cache must begin its first load after this call. */
  constructor(clock: Clock, tell: StaleListener) {
    this.#clock = clock;
    this.#tell = tell;
    this.#confirmed = readMoment(this.#clock);
  }

  /** Does not depend on a timer, which is late in a program that was blocked. */
  get isStale(): boolean {
    return this.#isLost || this.#ageMs >= AGE_MS_MAX;
  }

  /** The cache has no working watch. It is stale until `resume` and a check. */
  lose(why: string): void {
    this.#isWatching = false;
    this.#losses++;
    this.#becomeStale(why);
  }

  resume(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    this.#losses++;
    this.#pause.abort();
  }

  /** Repeats `check` until `signal` aborts. */
  async keep(check: () => Promise<void>, signal: AbortSignal): Promise<void> {
    onAbort(signal, () => {
      this.#pause.abort();
      this.#expiry?.cancel();
    });
    let losses = this.#losses;
    if (!signal.aborted) this.#scheduleExpiry();
    while (!signal.aborted) {
      this.#pause = new AbortController();
      const isDue = this.#isWatching && losses !== this.#losses;
      if (!isDue) await pause(this.#clock, Math.max(AGAIN_MS, CHECK_MS - this.#ageMs), this.#pause.signal);
      losses = this.#losses;
      if (signal.aborted || !this.#isWatching) continue;
      if (this.isStale) this.#becomeStale(TOO_OLD);
      const begun = readMoment(this.#clock);
      try {
        await check();
        if (!signal.aborted && losses === this.#losses) this.#confirm(begun);
      } catch {
        // The cache's watch reports permanent errors. After others, the cache ages until a check succeeds.
      }
    }
  }

  get #ageMs(): number {
    return msBetween(this.#confirmed, readMoment(this.#clock));
  }

  #confirm(begun: Moment): void {
    this.#confirmed = begun;
    this.#scheduleExpiry();
    if (!this.#isLost || this.#ageMs >= AGE_MS_MAX) return;
    this.#isLost = false;
    this.#tell(false, "the cache has caught up");
  }

  #scheduleExpiry(): void {
    this.#expiry?.cancel();
    this.#expiry = this.#clock.after(Math.max(0, AGE_MS_MAX - this.#ageMs), () => this.#becomeStale(TOO_OLD));
  }

  #becomeStale(why: string): void {
    if (this.#isLost) return;
    this.#isLost = true;
    this.#tell(true, why);
  }
}
