/**
 * Ranks effects, and merges many of one kind into one line (protocol section 11, "The screen"). A merged line may
 * overstate which keys are concerned, but never understates it.
 */

import { counted } from "../../../client/base/text.ts";
import { canonicalPrefixes } from "../../../protocol/store/key-ranges.ts";
import type { Finding } from "../finding.ts";
import { quotedKey, rowsOf, shortened } from "./phrases.ts";

/** A verb, and a name or the beginning of keys. */
export type Fact = readonly [verb: string, object: string | { readonly prefix: string }];

export interface Effect extends Finding {
  /** How many clients or keys it concerns, if more than one. */
  readonly count?: number;
  /** What a merged line keeps of it. */
  readonly facts?: readonly Fact[];
}

/** The kinds in their order, each with its words for many. Those without are bounded already, and are never merged. */
const KINDS: Readonly<Record<string, string | null>> = {
  UNKNOWN_STEP: null,
  // Who controls the cluster, and then who votes.
  SEATS: null,
  // Who may write or read what.
  EFFECTS_UNKNOWN: null,
  NAME_REVOKES: "clients lose all rights",
  RIGHTS_GAINED: "clients gain rights",
  GRANT: "clients get another grant",
  RULE: "rules change",
  RIGHTS_LOST: "clients lose rights",
  NAME: "keys change their names",
  OFFER: "offers",
  // Whose data moves.
  OWNER: "groups of keys can get another owner",
  OWNER_LOST: "groups of keys lose their owner",
  SUCCESSOR: "successors change",
  USAGE_MOVED: "keys pass on all that they write, with its quota usage",
  QUOTA_LIFTED: "clients may write beyond their present quota",
  QUOTA: "quotas change",
  USAGE: "parties' usage or quota changes",
  HISTORY: null,
  HISTORY_UNKNOWN: null,
  DATA: "keys or ranges change",
  HALFWAY: null,
  OTHER_STEPS: null,
};
const KIND_ROWS_MAX = 4;
const OBJECTS_LENGTH_MAX = 60;

/** The names of `parties` are listed even among many others. */
export function rankEffects(
  effects: readonly Effect[],
  parties: readonly string[],
): Record<"effects" | "mainEffects", Finding[]> {
  const byKind = new Map<string, Effect[]>(Object.keys(KINDS).map((code) => [code, []]));
  for (const effect of effects) byKind.getOrInsert(effect.code, []).push(effect);
  const plain = (all: readonly Effect[]): Finding[] => all.map(({ code, text }) => ({ code, text }));
  const mainEffects = [...byKind].flatMap(([code, all]) => {
    const many = KINDS[code];
    if (!many || rowsOf(all.map(({ text }) => text)) <= KIND_ROWS_MAX) return plain(all);
    const count = all.reduce((sum, each) => sum + (each.count ?? 1), 0);
    const texts = all.map(({ text }) => text).join("; ");
    if (count === 1 && !code.startsWith("RIGHTS") && code !== "GRANT")
      return [{ code, text: shortened(texts, KIND_ROWS_MAX) }];
    const subject = count === 1 ? `the client ${many.replace(/^clients (\w+)/, "$1s")}` : `${count} ${many}`;
    const facts = all.flatMap(({ facts = [] }) => facts);
    const cut: Cut = code === "DATA" ? cutToFolder : (prefix, length) => prefix.slice(0, length);
    return [{ code, text: `${[subject, ...factTexts(facts, parties, cut)].join("; ")} (see the steps)` }];
  });
  return { effects: plain([...byKind.values()].flat()), mainEffects };
}

type Cut = (prefix: string, length: number) => string;

function factTexts(facts: readonly Fact[], parties: readonly string[], cut: Cut): string[] {
  const byVerb = new Map<string, Fact[1][]>();
  for (const [verb, object] of facts) byVerb.getOrInsert(verb, []).push(object);
  return [...byVerb].map(([verb, objects]) => {
    const names = [...new Set(objects.filter((each) => typeof each === "string"))].sort();
    const prefixes = objects.flatMap((each) => (typeof each === "string" ? [] : each.prefix));
    return `${verb} ${prefixes.length > 0 ? coveringText(prefixes, cut) : namesText(names, parties)}`;
  });
}

function namesText(names: readonly string[], parties: readonly string[]): string {
  const text = names.join(", ");
  if (names.length === 1 || text.length <= OBJECTS_LENGTH_MAX) return text;
  const listed = names.filter((name) => parties.includes(name));
  const others = names.length - listed.length;
  return [...listed, ...(others > 0 ? [`${counted(others, "name")} of no party`] : [])].join(", ");
}

/** Among written keys, half a name would look like one of them. */
function cutToFolder(prefix: string, length: number): string {
  if (prefix.length <= length) return prefix;
  return prefix.slice(0, prefix.lastIndexOf("/", length - 1) + 1 || length);
}

/** Shortens the prefixes until they fit, so that none can hide behind others. */
function coveringText(all: readonly string[], cut: Cut): string {
  const prefixes = canonicalPrefixes(all);
  if (prefixes[0] === "") return "every key";
  for (let length = OBJECTS_LENGTH_MAX; length > 0; length--) {
    const text = canonicalPrefixes(prefixes.map((prefix) => cut(prefix, length)))
      .map(quotedKey)
      .join(", ");
    if (text.length <= OBJECTS_LENGTH_MAX) return `keys that begin with ${text}`;
  }
  return "keys that may begin with anything";
}
