/**
 * A Byzantine replica's lies to watches: it omits and invents changes, alters values and stamps, and swaps two keys.
 * Its state stays right, and its answers are authentic, because correct code makes them from this history.
 */
import { utf8 } from "../../../protocol/base/bytes.ts";
import type { StoredChange, StoreHistory, Version } from "../../../server/service/store/contract.ts";
import { type Random, seeded } from "../random.ts";

const LIE_CHANCE = 0.2;

const LIES = Object.entries({ omitted, invented, altered, reordered, misattributed });

interface Liar {
  readonly liar: number;
  /** Called for each lie. */
  readonly lied: (kind: string) => void;
}

/** The same revision always gets the same lie of this liar, so that its answers fit each other. */
export function falseChanges(history: StoreHistory, liar: Liar): StoreHistory {
  return {
    get revision(): number {
      return history.revision;
    },
    get compacted(): number {
      return history.compacted;
    },
    *changes(after) {
      let revision = after;
      let told: StoredChange[] = [];
      for (const change of history.changes(after)) {
        if (change.revision !== revision) {
          yield* lie(told, liar);
          told = [];
          revision = change.revision;
        }
        told.push(change);
      }
      yield* lie(told, liar);
    },
    changesOf: (key, below) => history.changesOf(key, below),
    timeOf: (revision) => history.timeOf?.(revision) ?? null,
    scanAll: (range, at) => history.scanAll(range, at),
  };
}

/** What it makes of the changes of one revision. */
function lie(changes: readonly StoredChange[], { liar, lied }: Liar): readonly StoredChange[] {
  const [first] = changes;
  if (!first) return changes;
  const random = seeded(Math.imul(first.revision, 0x9e3779b1) ^ liar);
  if (!random.chance(LIE_CHANCE)) return changes;
  const [kind, told] = random.pick(LIES);
  lied(kind);
  return told(changes, random);
}

function omitted(changes: readonly StoredChange[], random: Random): readonly StoredChange[] {
  const at = random.below(changes.length);
  return changes.filter((_, index) => index !== at);
}

function invented(changes: readonly StoredChange[]): readonly StoredChange[] {
  return changes.flatMap((change) => [
    change,
    { ...change, key: `${change.key}0`, version: versionAt(change.revision) },
  ]);
}

function altered(changes: readonly StoredChange[]): readonly StoredChange[] {
  return changes.map((change) => ({ ...change, version: change.version ? null : versionAt(change.revision) }));
}

function misattributed(changes: readonly StoredChange[]): readonly StoredChange[] {
  return changes.map((change) => ({ ...change, stamp: () => ({ timeMs: 1, writer: "a lie".padEnd(32) }) }));
}

function reordered(changes: readonly StoredChange[]): readonly StoredChange[] {
  return [...changes].reverse();
}

function versionAt(revision: number): Version {
  return { createRevision: revision, modRevision: revision, version: 1, lease: "", value: () => utf8("a lie") };
}
