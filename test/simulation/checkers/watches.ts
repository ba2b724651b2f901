/**
 * Watches (docs/internals/store.md, "Watches"): what a client was told is what the log did to the watched keys, each
 * change once and in order, without a gap. Trusts the log. That reads see what a watch told before is judged by
 * `multi-key.ts`.
 */
import { hex, latin1 } from "../../../protocol/base/bytes.ts";
import { Violation } from "../contract.ts";
import type { RunObserver, Watched, WatchedChange } from "./events.ts";
import type { ExecutedChange, ReplayListener } from "./replay.ts";
import { stampText } from "./stamps.ts";

type Change = Omit<WatchedChange, "atUs">;

export class WatchesChecker implements RunObserver, ReplayListener {
  readonly #changes: Change[] = [];
  readonly #watched: Watched[] = [];

  changed(change: ExecutedChange): void {
    const { key, revision, version } = change;
    // Values are read now: the log forgets old ones.
    const value = version && latin1(version.value());
    this.#changes.push({ key, revision, value, version: version?.version ?? 0, stamp: stampText(change.stamp?.()) });
  }

  watched(event: Watched): void {
    this.#watched.push(event);
  }

  ended(): void {
    for (const watched of this.#watched) this.#check(watched);
  }

  #check({ client, prefix, after, upTo, changes }: Watched): void {
    const expected = this.#changes.filter(({ key, revision }) => revision > after && key.startsWith(prefix));
    const who = `a watch of client ${hex(client).slice(0, 8)} on "${prefix}" above ${after}`;
    for (const [at, told] of changes.entries()) {
      const now = expected[at];
      if (now && told.stamp !== undefined && told.stamp !== now.stamp) {
        throw new Violation(
          "watches",
          `${who} was told "${describe(told)}" by ${told.stamp} where the log has ${now.stamp}`,
        );
      }
      if (now && describe(now) === describe(told)) continue;
      throw new Violation("watches", `${who} was told "${describe(told)}" where the log has "${describe(now)}"`);
    }
    const left = expected[changes.length];
    if (left && left.revision <= upTo) {
      throw new Violation("watches", `${who} was told everything up to ${upTo}, but not "${describe(left)}"`);
    }
  }
}

function describe(change: Change | undefined): string {
  if (!change) return "no change";
  const { key, revision, value, version } = change;
  return value === null ? `${key} deleted at ${revision}` : `${key} = ${value} at ${revision}, version ${version}`;
}
