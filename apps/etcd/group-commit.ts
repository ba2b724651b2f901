/**
 * Group commit for a busy API server (decision 075). The leader fills a batch by waiting for sessions, but all of
 * etcd's clients share one session, so the wait has to happen here. A group is half of the concurrent writers: the
 * cluster orders one half while the API server responds to the other.
 *
 * Invariants
 * 1. A write waits at most twice the last write's latency, and at most `WAIT_MS_MAX`.
 * 2. No wait begins while the API server is mostly idle, or has fewer than `WRITERS_MIN` concurrent writers.
 */
import type { Clock, Scheduled } from "../../client/base/ports.ts";

const WRITERS_MIN = 16;
/** With this many writes in flight, batches are large enough without delaying writes. */
const WRITERS_MAX = 256;
const WAIT_LATENCIES = 2;
const WAIT_MS_MAX = 50;
/** Factor that reduces the estimated number of writers when a group does not fill in time. */
const DECAY = 3 / 4;
const UTILIZATION_MIN = 1 / 4;
const UTILIZATION_WINDOW_MS = 250;

export class GroupCommit {
  readonly #clock: Clock;
  readonly #activeMs: () => number;
  readonly #group: (() => void)[] = [];
  #timer: Scheduled | null = null;
  /** Includes the writes in `#group`. */
  #unanswered = 0;
  /** The recent peak of `#unanswered`. */
  #writers = 0;
  #latencyMs = 0;
  #window = { sinceMs: 0, activeMs: 0, wasBusy: false };

  /** `activeMs` returns the event loop's total busy time. */
  constructor(clock: Clock, activeMs: () => number) {
    this.#clock = clock;
    this.#activeMs = activeMs;
  }

  /** Calls `write` in the same pass of the event loop as the rest of its group. */
  async run<T>(write: () => Promise<T>): Promise<T> {
    this.#writers = Math.min(WRITERS_MAX, Math.max(this.#writers, ++this.#unanswered));
    if (this.#timer || (this.#writers >= WRITERS_MIN && !this.#isFull && this.#isBusy()))
      await new Promise<void>(this.#join);
    const sentMs = this.#clock.monotonicMs();
    try {
      return await write();
    } finally {
      this.#unanswered--;
      this.#latencyMs = this.#clock.monotonicMs() - sentMs;
    }
  }

  get #isFull(): boolean {
    return this.#unanswered >= this.#writers || 2 * this.#group.length >= this.#writers;
  }

  #isBusy(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#window.sinceMs;
    if (elapsedMs >= UTILIZATION_WINDOW_MS) {
      const activeMs = this.#activeMs();
      const wasBusy = activeMs - this.#window.activeMs >= UTILIZATION_MIN * elapsedMs;
      this.#window = { sinceMs: nowMs, activeMs, wasBusy };
    }
    return this.#window.wasBusy;
  }

  readonly #join = (send: () => void): void => {
    this.#group.push(send);
    if (this.#isFull) this.#release();
    else this.#timer ??= this.#clock.after(Math.min(WAIT_MS_MAX, WAIT_LATENCIES * this.#latencyMs), this.#expire);
  };

  readonly #expire = (): void => {
    this.#writers *= DECAY;
    this.#release();
  };

  #release(): void {
    this.#timer?.cancel();
    this.#timer = null;
    for (const send of this.#group.splice(0)) send();
  }
}
