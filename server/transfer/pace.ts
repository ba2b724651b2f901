/**
 * Measures how fast a checkpoint arrives, and estimates the time until the replica has caught up. What follows the last
 * chunk (loading, comparing roots, installing, executing the log decided meanwhile) was measured to take about as long
 * as the fetch, idle or under load.
 */
import type { TransferState } from "../recovery/transfer-contract.ts";

/** `bytesPerSecond` is the mean over this time. */
const WINDOW_US = 5_000_000;

type Fetched = Pick<TransferState, "bytes" | "bytesTotal" | "receivedBytes" | "fetched">;

export class Pace {
  #samples: { readonly atUs: number; readonly bytes: number }[] = [];
  #state: Fetched = { bytes: 0, bytesTotal: 0, receivedBytes: 0, fetched: false };
  /** When the last chunk arrived, and how long fetching all chunks takes. */
  #end: { readonly atUs: number; readonly wholeUs: number } | null = null;
  #nowUs = 0;
  bytesPerSecond = 0;

  /** Fewer received bytes than before mean another donor, and the measurement begins again. */
  sample(atUs: number, state: Fetched): void {
    const { receivedBytes, bytesTotal, fetched } = state;
    this.#nowUs = atUs;
    if (receivedBytes < this.#state.receivedBytes || bytesTotal === 0) {
      this.#samples = [];
      this.#end = null;
    }
    this.#state = state;
    if (bytesTotal === 0 || this.#end) {
      this.bytesPerSecond = 0;
      return;
    }
    this.#samples.push({ atUs, bytes: receivedBytes });
    while ((this.#samples[1]?.atUs ?? atUs) <= atUs - WINDOW_US) this.#samples.shift();
    const first = this.#samples[0];
    const spanUs = first ? atUs - first.atUs : 0;
    this.bytesPerSecond = first && spanUs > 0 ? ((receivedBytes - first.bytes) * 1_000_000) / spanUs : 0;
    if (fetched && this.bytesPerSecond > 0) {
      this.#end = { atUs, wholeUs: (bytesTotal / this.bytesPerSecond) * 1_000_000 };
    }
  }

  /** Null if there is no estimate. */
  get secondsLeft(): number | null {
    const { bytes, bytesTotal } = this.#state;
    if (this.#end) {
      const leftUs = this.#end.atUs + this.#end.wholeUs - this.#nowUs;
      return leftUs > 0 ? Math.ceil(leftUs / 1_000_000) : null;
    }
    return this.bytesPerSecond > 0 ? Math.ceil((2 * bytesTotal - bytes) / this.bytesPerSecond) : null;
  }
}
