/**
 * Measures how far a stream is behind, and how fast it advances meanwhile (protocol section 3, "Slow sources"). Only
 * proven changes reduce the lag: neither a message nor a new sender resets it. The lag is counted in calls of `tick`,
 * so time with a blocked event loop does not count.
 */
import { bytesOf, type Proven } from "./proof.ts";

/** A sender is measured from this lag on, and over at least this long. */
const BEHIND_MS = 2_000;
/** The lag from which it is measured even if it has just caught up. A single large value may take seconds. */
const CAUGHT_UP_MS = 5_000;
const MARKS_MAX = 1_024;

export class Backlog {
  /**
   * Revisions that were reported but are not delivered, ascending, each with the value of `#elapsedMs` at that time.
   */
  #marks: { readonly revision: number; readonly atMs: number }[] = [];
  #elapsedMs = 0;
  /** The start of the current measurement, and the bytes proven since. */
  #since = 0;
  #bytes = 0;
  #measuredMs = 0;

  /** How long the last measurement took, and so at least one report. 0 once the stream has caught up. */
  get measuredMs(): number {
    return this.#measuredMs;
  }

  /** How long the oldest undelivered change has been known. */
  get lagMs(): number {
    return this.#elapsedMs - (this.#marks[0]?.atMs ?? this.#elapsedMs);
  }

  /** `pending` and `missing` are those of the stream's `Proof`. */
  tick({ stepMs, pending, missing, now }: { stepMs: number; pending: number; missing: number; now: number }): void {
    this.#elapsedMs += stepMs;
    // Time in which there was nothing to send says nothing about the sender. Otherwise a wait for a quorum would
    // replace it, and prolong the next sender's timeout.
    if (this.#marks.length === 0 || missing === 0) this.measureFrom(now);
    if (this.#marks.length === 0 && pending === 0) this.#measuredMs = 0;
    if (pending > (this.#marks.at(-1)?.revision ?? 0)) this.#marks.push({ revision: pending, atMs: this.#elapsedMs });
    if (this.#marks.length > MARKS_MAX) this.#marks = this.#marks.filter((_, at) => at % 2 === 0);
  }

  measureFrom(now: number): void {
    this.#since = now;
    this.#bytes = 0;
  }

  /**
   * Returns the sender's rate in bytes per millisecond if this delivery completes a measurement, or else null. One that
   * a timer ended could fall between two large reports, and show no progress at all.
   */
  deliver({ upTo, changes }: Proven, now: number): number | null {
    if (this.#marks.length === 0) return null;
    const { lagMs } = this;
    while (this.#marks[0] && this.#marks[0].revision <= upTo) this.#marks.shift();
    for (const change of changes) this.#bytes += bytesOf(change);
    const isBehind = lagMs >= (this.#marks.length > 0 ? BEHIND_MS : CAUGHT_UP_MS);
    if (!isBehind || now - this.#since < BEHIND_MS) return null;
    this.#measuredMs = now - this.#since;
    const rate = this.#bytes / this.#measuredMs;
    this.measureFrom(now);
    return rate;
  }
}
