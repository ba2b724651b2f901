/**
 * Measures how fast checkpoint and log arrive, and estimates the time until the replica votes: the missing bytes at
 * that rate, plus the local work that follows. The time that writing the chunks took indicates how fast this machine
 * is.
 */
import type { TransferState } from "../recovery/transfer-contract.ts";

/** `bytesPerSecond` is the mean over this time. */
const WINDOW_US = 5_000_000;
const WINDOW_US_MIN = 1_000_000;
/**
 * Estimated local work after the download, in multiples of the time spent writing the state. Replaying the log adds a
 * load and a root computation.
 */
const START_TIMES = 0.8;
const REPLAY_TIMES = 1.1;

type Fetched = Pick<TransferState, "bytesTotal" | "receivedBytes" | "missingBytes" | "fetched" | "replays">;

export class Pace {
  bytesPerSecond = 0;
  secondsLeft: number | null = null;
  #samples: { readonly atUs: number; readonly bytes: number; readonly missingBytes: number }[] = [];
  #fetchedUs: number | null = null;
  #writtenBytes = 0;
  #writingUs = 0;

  wrote({ bytes, tookUs }: { readonly bytes: number; readonly tookUs: number }): void {
    this.#writtenBytes += bytes;
    this.#writingUs += tookUs;
  }

  /** Call for each new donor. */
  restart(): void {
    this.#samples = [];
    this.#fetchedUs = null;
    this.bytesPerSecond = 0;
    this.secondsLeft = null;
  }

  sample(atUs: number, { bytesTotal, receivedBytes, missingBytes, fetched, replays }: Fetched): void {
    // No checkpoint has been chosen yet, so there is nothing to estimate.
    if (bytesTotal === 0) return;
    if (fetched) this.#fetchedUs ??= atUs;
    const last = { atUs, bytes: receivedBytes, missingBytes };
    this.#samples.push(last);
    while ((this.#samples[1]?.atUs ?? atUs) <= atUs - WINDOW_US) this.#samples.shift();
    const [first = last] = this.#samples;
    const spanUs = atUs - first.atUs;
    this.bytesPerSecond = spanUs > 0 ? (Math.max(0, receivedBytes - first.bytes) * 1_000_000) / spanUs : 0;
    // Use the net rate if possible, because new writes add to the missing bytes.
    const shrinking = ((first.missingBytes - missingBytes) * 1_000_000) / spanUs;
    const rate = shrinking > 0 ? Math.min(shrinking, this.bytesPerSecond) : this.bytesPerSecond;
    const writeUs = (bytesTotal * this.#writingUs) / Math.max(1, this.#writtenBytes);
    const localUs = writeUs * (START_TIMES + (replays ? REPLAY_TIMES : 0)) - (atUs - (this.#fetchedUs ?? atUs));
    const seconds = (missingBytes > 0 ? missingBytes / rate : 0) + Math.max(0, localUs) / 1_000_000;
    this.secondsLeft = spanUs >= WINDOW_US_MIN && seconds > 0 && Number.isFinite(seconds) ? Math.ceil(seconds) : null;
  }
}
