/**
 * If a replica has diverged from the others, both its stores are set aside as evidence (protocol section 6, "Another
 * history"). A *note* next to them says what was found, and causes an alarm at every start until an operator deletes
 * it.
 */

import { tryParseJson } from "../../protocol/base/json-limits.ts";

export const KEPT_HISTORY_NOTE = "other-history.json";
/** The number of damaged stores of each kind kept in `aside/`: the oldest, and the most recent ones. */
const ASIDE_MAX = 4;

export interface KeptHistory {
  /** A description for operators of how the replica differs from the others. */
  readonly detail: string;
  readonly sinceMs: number;
  /** Paths relative to the data directory. */
  readonly stores: readonly string[];
}

export function keptHistoryText(kept: KeptHistory): string {
  return `${JSON.stringify(kept, null, 2)}\n`;
}

/** Never fails, because even a damaged note must cause the alarm. */
export function parseKeptHistory(text: string): KeptHistory {
  const { detail, sinceMs, stores } = (tryParseJson(text) ?? {}) as Record<string, unknown>;
  return {
    detail: typeof detail === "string" ? detail : "",
    sinceMs: typeof sinceMs === "number" ? sinceMs : 0,
    stores: Array.isArray(stores) ? stores.filter((store) => typeof store === "string") : [],
  };
}

/** The stores of one kind (such as `journal-7`) to delete from `aside/`. Never includes those in `kept`. */
export function surplusAside(names: readonly string[], kept: KeptHistory | null): string[] {
  const numberOf = (name: string): number => Number(name.slice(name.lastIndexOf("-") + 1));
  const damaged = names.filter((name) => !kept?.stores.includes(`aside/${name}`));
  const [, ...later] = damaged.sort((a, b) => numberOf(a) - numberOf(b));
  return later.slice(0, Math.max(0, later.length - (ASIDE_MAX - 1)));
}
