/**
 * Records how old revisions are. Agreed time (the time in the batches) is divided into periods of 10 seconds. Each period with changes gets
 * one entry, which is written in the batch with the first change of the period. The entry contains the newest revision before this change.
 * So this revision and all lower revisions were made before the period began.
 *
 *   t, u53 number of the period -> u53 revision
 */
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import type { CountedEntries } from "./counted-entries.ts";
import { AGE_SPACE, numberIn, numberName } from "./entries.ts";

const PERIOD_MS = 10_000;

interface Age {
  readonly period: number;
  /** The newest revision before the first change of this period. */
  readonly revision: number;
}

export class Ages {
  readonly #entries: CountedEntries;
  /** One entry for each period with changes, sorted by period, and so also by revision. */
  readonly #ages: Age[] = [];

  constructor(entries: CountedEntries) {
    this.#entries = entries;
  }

  /** Loads the stored entry of a period. @throws Malformed if its name or value is invalid */
  load(name: string, value: Uint8Array): void {
    const reader = new Reader(value);
    const age: Age = { period: numberIn(name), revision: reader.u53() };
    reader.end();
    const last = this.#ages.at(-1);
    if (last && (last.period >= age.period || last.revision >= age.revision)) throw new Malformed("STORED_AGE");
    this.#ages.push(age);
  }

  /** Records that a batch with this agreed time has changes. `before` is the newest revision before these changes. */
  note(timestampMs: number, before: number): void {
    const period = Math.floor(timestampMs / PERIOD_MS);
    const last = this.#ages.at(-1);
    if (last && last.period >= period) return;
    this.#ages.push({ period, revision: before });
    this.#entries.add(AGE_SPACE + numberName(period), new Writer(8).u53(before).view());
  }

  /**
   * Returns the newest revision that was certainly made before this time, or 0 if no such revision is known. `newest` is the newest
   * revision of the store.
   */
  before(timeMs: number, newest: number): number {
    const low = this.#countWhile(({ period }) => period * PERIOD_MS <= timeMs);
    const age = this.#ages[low - 1];
    if (!age) return 0;
    // If the period ended before `timeMs`, all changes of the period were made before `timeMs`, too.
    const hadEnded = (age.period + 1) * PERIOD_MS <= timeMs;
    return hadEnded ? (this.#ages[low]?.revision ?? newest) : age.revision;
  }

  /**
   * Returns the end of the period in which this revision was made. If `before` is called with this end or a later time, it returns this
   * revision or a newer one. If the entry of that period is removed already, the result is the beginning of the oldest period that still
   * has an entry.
   */
  passedMs(revision: number): number {
    const age = this.#ages[this.#countWhile((one) => one.revision < revision) - 1];
    return PERIOD_MS * (age ? age.period + 1 : (this.#ages[0]?.period ?? 0));
  }

  /** A binary search for the first entry for which `holds` is false. */
  #countWhile(holds: (age: Age) => boolean): number {
    let low = 0;
    let high = this.#ages.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (holds(this.#ages[middle] as Age)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Removes the entries for revisions up to `removed`, because they are not needed any more. The newest entry always stays. Otherwise the
   * next change in the same period would write the entry of this period again.
   */
  forget(removed: number): void {
    let count = 0;
    while (count < this.#ages.length - 1 && (this.#ages[count]?.revision ?? 0) <= removed) count += 1;
    for (const { period } of this.#ages.splice(0, count)) this.#entries.remove(AGE_SPACE + numberName(period));
  }
}
