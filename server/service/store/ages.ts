/**
 * The ages of revisions, in periods of 10 seconds of agreed time. The first change in a period stores the preceding
 * revision, which is the last one committed before the period.
 *
 *   t, u53 number of the period -> u53 revision
 */

import { countBefore } from "../../../protocol/base/binary-search.ts";
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { numberName } from "../state.ts";
import type { CountedEntries } from "./counted-entries.ts";
import { AGE_SPACE, numberIn } from "./entries.ts";

const PERIOD_MS = 10_000;

interface Age {
  readonly period: number;
  readonly revision: number;
}

export class Ages {
  readonly #entries: CountedEntries;
  /** Sorted by period, and so by revision. */
  readonly #ages: Age[] = [];

  constructor(entries: CountedEntries) {
    this.#entries = entries;
  }

  /** @throws Malformed */
  load(name: string, value: Uint8Array): void {
    const reader = new Reader(value);
    const age: Age = { period: numberIn(name), revision: reader.u53() };
    reader.end();
    const last = this.#ages.at(-1);
    if (last && (last.period >= age.period || last.revision >= age.revision)) throw new Malformed("STORED_AGE");
    this.#ages.push(age);
  }

  /** Records a batch with changes. `before` is the newest revision before them. */
  note(timestampMs: number, before: number): void {
    const period = Math.floor(timestampMs / PERIOD_MS);
    const last = this.#ages.at(-1);
    if (last && last.period >= period) return;
    this.#ages.push({ period, revision: before });
    this.#entries.add(AGE_SPACE + numberName(period), new Writer(8).u53(before).view());
  }

  /** The newest revision that was certainly made before this time, or 0. `newest` is the store's revision. */
  before(timeMs: number, newest: number): number {
    const low = countBefore(this.#ages, ({ period }) => period * PERIOD_MS <= timeMs);
    const age = this.#ages[low - 1];
    if (!age) return 0;
    // If the period had ended, all its changes precede `timeMs` too.
    const hadEnded = (age.period + 1) * PERIOD_MS <= timeMs;
    return hadEnded ? (this.#ages[low]?.revision ?? newest) : age.revision;
  }

  /**
   * The earliest time for which `before` returns at least this revision: the end of the revision's period or, if that
   * period was removed, the start of the oldest remaining one.
   */
  passedMs(revision: number): number {
    const age = this.#ages[countBefore(this.#ages, (one) => one.revision < revision) - 1];
    return PERIOD_MS * (age ? age.period + 1 : (this.#ages[0]?.period ?? 0));
  }

  /**
   * Removes the entries up to revision `removed`. The newest entry stays, because the next change in its period would
   * recreate it. Below level 9 a period goes with its first change, so its other changes then seem as young as the next
   * period.
   */
  forget(removed: number, level: number): void {
    const ahead = level < SINCE.exactAges ? 0 : 1;
    let count = 0;
    while (count < this.#ages.length - 1 && (this.#ages[count + ahead]?.revision ?? 0) <= removed) count += 1;
    for (const { period } of this.#ages.splice(0, count)) this.#entries.remove(AGE_SPACE + numberName(period));
  }
}
