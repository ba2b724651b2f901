/**
 * If a replica has executed other batches than the other replicas, both its stores are set aside as evidence (protocol section 6,
 * "Another history"). A note beside these stores says what was found. This module reads the note. The note causes an alarm at every start,
 * until an operator deletes it.
 */

/** If this replica has executed other batches than the other replicas, a file with this name in `aside/` says so: the *note*. */
export const KEPT_HISTORY_NOTE = "other-history.json";
/** How many damaged stores of one kind stay in `aside/`: the oldest one, and the newest of the others. */
const ASIDE_MAX = 4;

export interface KeptHistory {
  /** A text for operators that describes how this replica differs from the others. */
  readonly detail: string;
  readonly sinceMs: number;
  /** The paths of the stores, relative to the data directory. */
  readonly stores: readonly string[];
}

export function keptHistoryText(kept: KeptHistory): string {
  return `${JSON.stringify(kept, null, 2)}\n`;
}

/** Reads the note about another history. It never fails, because even a note with damaged content must cause the alarm. */
export function parseKeptHistory(text: string): KeptHistory {
  try {
    const { detail, sinceMs, stores } = JSON.parse(text) as Record<string, unknown>;
    return {
      detail: typeof detail === "string" ? detail : "",
      sinceMs: typeof sinceMs === "number" ? sinceMs : 0,
      stores: Array.isArray(stores) ? stores.filter((store) => typeof store === "string") : [],
    };
  } catch {
    return { detail: "", sinceMs: 0, stores: [] };
  }
}

/**
 * Returns the names of the stores to delete, so that the stores in `aside/` do not fill the disk. `names` lists the existing stores of one
 * kind, such as `journal-7`. The stores in the note `kept` are never deleted: they show that this replica has executed other batches than
 * the others.
 */
export function surplusAside(names: readonly string[], kept: KeptHistory | null): string[] {
  const numberOf = (name: string): number => Number(name.slice(name.lastIndexOf("-") + 1));
  const damaged = names.filter((name) => !kept?.stores.includes(`aside/${name}`));
  const [, ...later] = damaged.sort((a, b) => numberOf(a) - numberOf(b));
  return later.slice(0, Math.max(0, later.length - (ASIDE_MAX - 1)));
}
