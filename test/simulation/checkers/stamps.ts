/**
 * From level 6 on, each change bears the time of its batch and the client of its command (protocol section 12,
 * "Stamps").
 */
import { type Digest, hex } from "../../../protocol/base/bytes.ts";
import type { Stamp } from "../../../protocol/store/stamp.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import { Violation } from "../contract.ts";
import type { ExecutedBatch, ExecutedChange, ReplayListener } from "./replay.ts";

export function stampText(stamp: Stamp | null | undefined): string {
  return stamp ? `${stamp.writer ? hex(stamp.writer) : "the store"} at ${stamp.timeMs}` : "nobody";
}

export class StampsChecker implements ReplayListener {
  #changes: { readonly change: ExecutedChange; readonly stamp: string }[] = [];
  readonly #writers = new Map<string, Digest | null>();

  changed(change: ExecutedChange): void {
    this.#changes.push({ change, stamp: stampText(change.stamp?.()) });
  }

  administered({ level, executor: { applied, history } }: ExecutedBatch): void {
    const { timestampMs: timeMs, instance } = applied;
    const stamps = level >= LEVEL_6;
    const changes = this.#changes;
    this.#changes = [];
    for (const { change, stamp } of changes) {
      // A key that outlives its lease keeps its writer. rules.ts judges whether it may stay.
      const writer = change.by?.client ?? (change.version && this.#writers.get(change.key)) ?? null;
      if (stamps) this.#writers.set(change.key, writer);
      const expected = stampText(stamps ? { timeMs, writer } : null);
      if (stamp === expected) continue;
      throw new Violation(
        "replay",
        `"${change.key}" at revision ${change.revision} is by ${stamp}, not by ${expected}`,
      );
    }
    if (!stamps || !history?.timeOf) return;
    const newestMs = history.timeOf(history.revision);
    if (newestMs !== null && (changes.length > 0 ? newestMs === timeMs : newestMs <= timeMs)) return;
    throw new Violation(
      "replay",
      `after instance ${instance}, at ${timeMs}, the newest revision has the time ${newestMs}`,
    );
  }
}
