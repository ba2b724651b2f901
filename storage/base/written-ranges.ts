/**
 * Remembers which ranges of a state's keys have been written since a snapshot, in one number per range. So a checkpoint
 * can reuse the unchanged chunks of an earlier one (protocol section 6).
 *
 * Invariant: if a key differs between two snapshots, `isUnchanged` is false for every range with that key, given the
 * epoch of the earlier one. The opposite error only costs time.
 */
import { countBefore } from "../../protocol/base/binary-search.ts";

export class WrittenRanges {
  /** The first key of each range. */
  #starts: readonly string[] = [""];
  /** The epoch of the last write to each range. */
  #epochs = [0];
  #epoch = 1;

  mark(keys: Iterable<string>): void {
    for (const key of keys) this.#epochs[this.#rangeOf(key)] = this.#epoch;
  }

  /** Call at a snapshot. Returns its epoch, which is below that of all later writes. */
  endEpoch(): number {
    return this.#epoch++;
  }

  isUnchanged(from: string, to: string, epoch: number): boolean {
    return this.#lastWritten(from, to) <= epoch;
  }

  /** Replaces the ranges. `starts` ascends, and begins with the empty key. */
  divide(starts: readonly string[]): void {
    this.#epochs = starts.map((from, at) => this.#lastWritten(from, starts[at + 1]));
    this.#starts = starts;
  }

  #lastWritten(from: string, to: string | undefined): number {
    const end = to === undefined ? this.#starts.length : countBefore(this.#starts, (start) => start < to);
    return this.#epochs.slice(this.#rangeOf(from), end).reduce((last, epoch) => Math.max(last, epoch), 0);
  }

  #rangeOf(key: string): number {
    return countBefore(this.#starts, (start) => start <= key) - 1;
  }
}
