/**
 * The clock that decides when leases end (docs/internals/store.md, "Leases"). Each batch advances it by its elapsed time. So if the cluster stops for
 * a while, a machine is suspended or all clocks jump, a lease loses only one second of its time.
 *
 * Invariants
 *  1. The clock never goes back.
 *  2. The clock stops while there is no lease. So a cluster without leases does not have to write the time of this clock to disk.
 */
import { type Batch, elapsedMsOf, UNSTATED_MS_MAX } from "../../../protocol/ordering/batch.ts";

/**
 * While there are leases, the service requests the next batch after this time at the latest. With a longer time between two batches that do
 * not state the elapsed time, the clock would fall behind.
 */
export const LEASE_STEP_MS_MAX = UNSTATED_MS_MAX;

export class LeaseClock {
  #nowMs: number;
  #batchMs: number;

  /**
   * Creates a clock from its stored state. `nowMs` is the time on this clock in the last batch, and `batchMs` is the agreed time of that
   * batch.
   */
  constructor(nowMs = 0, batchMs = 0) {
    this.#nowMs = nowMs;
    this.#batchMs = batchMs;
  }

  /** The time on this clock in milliseconds. It is not a time of day: only differences between two values have a meaning. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** The agreed time of the last batch. */
  get batchMs(): number {
    return this.#batchMs;
  }

  /** If `runs` is false, there are no leases, and the clock stands still. */
  beginBatch(batch: Pick<Batch, "timestampMs" | "elapsedMs">, runs: boolean): void {
    if (runs) this.#nowMs += elapsedMsOf(batch, this.#batchMs);
    this.#batchMs = batch.timestampMs;
  }

  /**
   * Advances the clock by one millisecond. Called when the last lease is gone, before the clock stops. So a later lease never has the same
   * end time as an earlier one, and the names of their entries differ.
   */
  step(): void {
    this.#nowMs += 1;
  }
}
