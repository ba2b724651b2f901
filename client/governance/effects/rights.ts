/** The effects on what clients may do: their rights, their parties, and the rules that bind them all. */
import { hex } from "../../../protocol/base/bytes.ts";
import { shownName } from "../../../protocol/governance/names.ts";
import { RuleFinder, type StoredRule } from "../../../protocol/governance/rules.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { prefixOf } from "../../../protocol/store/key-ranges.ts";
import { timeText } from "../../base/text.ts";
import { type ClientPermissions, type ClientRecord, permissionsIn } from "../access-state.ts";
import { partyOfKey } from "../parties.ts";
import { append, type Effect, quotedKey } from "./phrases.ts";
import type { PossibleStates } from "./possible-states.ts";

const NOTHING: ClientPermissions = { party: null, isMain: false, rights: null, expiresMs: null };

/** A verb and its object. */
type Ability = readonly [verb: string, object: string];

/** What `a` may do and `b` may not. */
function excess(a: ClientPermissions, b: ClientPermissions): Ability[] {
  const prefixes = (["read", "write"] as const).flatMap((right) =>
    (a.rights?.[right] ?? [])
      .filter((prefix) => prefixOf(b.rights?.[right] ?? [], prefix) === null)
      // Short prefixes cover the most keys.
      .sort((x, y) => x.length - y.length)
      .map((prefix): Ability => [right, prefix === "" ? "every key" : quotedKey(prefix)]),
  );
  const { party } = a;
  if (!a.rights || party === null) return prefixes;
  if (party !== b.party || !b.rights) prefixes.push(["act for", party]);
  if (a.isMain && (!b.isMain || party !== b.party)) prefixes.push(["add and revoke the clients of", party]);
  return prefixes;
}

function abilitiesText(abilities: readonly Ability[]): string {
  const byVerb = new Map<string, string[]>();
  for (const [verb, object] of abilities) append(byVerb, verb, object);
  return [...byVerb].map(([verb, objects]) => `${verb} ${objects.join(", ")}`).join("; ");
}

const endOf = ({ expiresMs }: ClientPermissions): number => expiresMs ?? Number.POSITIVE_INFINITY;

function outlasts(a: ClientPermissions, b: ClientPermissions): boolean {
  return a.rights !== null && b.rights !== null && endOf(a) > endOf(b);
}

function isWithin(a: ClientPermissions, b: ClientPermissions): boolean {
  return excess(a, b).length === 0 && !outlasts(a, b);
}

function untilText({ expiresMs }: ClientPermissions): string {
  return expiresMs === null ? "without expiry" : `until ${timeText(expiresMs)}`;
}

function expiryText(was: ClientPermissions, will: ClientPermissions): string {
  return `will have rights ${untilText(will)} (before: ${was.expiresMs === null ? "no expiry" : timeText(was.expiresMs)})`;
}

function gainTexts(was: ClientPermissions, will: ClientPermissions): string[] {
  const gained = excess(will, was);
  return [
    ...(gained.length > 0 ? [`may ${abilitiesText(gained)}, ${untilText(will)}`] : []),
    ...(outlasts(will, was) ? [expiryText(was, will)] : []),
  ];
}

/** `shown` is another outcome, whose losses are left out. */
function lossTexts(was: ClientPermissions, will: ClientPermissions, shown = was): string[] {
  const known = new Set(excess(was, shown).map(String));
  const lost = excess(was, will).filter((ability) => !known.has(String(ability)));
  return [
    ...(lost.length > 0 ? [`may no longer ${abilitiesText(lost)}`] : []),
    ...(outlasts(was, will) && outlasts(shown, will) ? [expiryText(was, will)] : []),
  ];
}

function isEmpty(record: ClientRecord | undefined): boolean {
  return record?.state === "granted" && record.read.length + record.write.length === 0;
}

/** While an added client has no party, replicas list it with an empty grant. Its stored grant applies again once it has one. */
function revivalTexts(outcomes: readonly ClientPermissions[]): string[] {
  return outcomes.flatMap(({ party }) =>
    party === null
      ? []
      : [`may regain the rights that ${party} once gave it, up to those of the main client of ${party}`],
  );
}

/** Without those that another one includes. */
function widestOf(all: readonly ClientPermissions[]): ClientPermissions[] {
  let widest: ClientPermissions[] = [];
  for (const each of all) {
    if (!widest.some((other) => isWithin(each, other)))
      widest = [...widest.filter((other) => !isWithin(other, each)), each];
  }
  return widest;
}

export function rightsEffects(possible: PossibleStates): Effect[] {
  const { before, after } = possible;
  const [had, has] = [permissionsIn(before), permissionsIn(after)];
  const clientsByEffect = new Map<string, string[]>();
  for (const id of possible.clients.keys) {
    const note = (code: string, partial: boolean, texts: readonly string[]): void => {
      const [first, second] = code === "RIGHTS_GAINED" && !partial ? [after, before] : [before, after];
      const who = shownName(first.names.get(id) ?? second.names.get(id), id);
      for (const text of new Set(texts)) append(clientsByEffect, JSON.stringify({ code, text, partial }), who);
    };
    const [was, will, others] = [had(id), has(id), possible.permissionsOf(id)];
    const beyond = widestOf([was, will, ...others]).filter((each) => each !== was && each !== will);
    // Rights that the client has today reach other keys once it acts for another party.
    const partialGains = beyond.flatMap((each) => gainTexts(each.party === was.party ? was : NOTHING, each));
    const partialLosses = others.flatMap((each) => lossTexts(was, each, will));
    note("RIGHTS_GAINED", false, gainTexts(was, will));
    note("RIGHTS_GAINED", true, partialGains);
    note("RIGHTS_GAINED", false, was.party === null && isEmpty(before.clients.get(id)) ? revivalTexts(others) : []);
    note("RIGHTS_LOST", false, lossTexts(was, will));
    note("RIGHTS_LOST", true, partialLosses);
  }
  return [...clientsByEffect].map(([json, who]) => {
    const effect: Effect = JSON.parse(json);
    return { ...effect, text: `${who.sort().join(", ")} ${effect.text}` };
  });
}

/** A name matters even where it gives no right yet: a grant may follow, its party may join, and in an open cluster no grant is needed. */
export function nameEffects(possible: PossibleStates, views: readonly View[]): Effect[] {
  const { before, after } = possible;
  const seats = new Set(
    views.flatMap((view) => [...view.members.map(({ signKey }) => signKey), ...view.administrators]).map(hex),
  );
  return possible.names.assignedKeys.flatMap((key) => {
    const [was, ...others] = possible.partiesOf(key);
    const will = partyOfKey(after.names, key);
    const acting = possible.permissionsOf(key).flatMap(({ party, rights }) => (rights && party ? [party] : []));
    return others
      .filter((party) => (seats.has(key) ? was !== null || party !== will : party === null || !acting.includes(party)))
      .map((party) => ({
        code: "NAME",
        text: `key ${shownName(before.names.get(key), key)} will belong to ${party ?? "no party"} (before: ${was ?? "no party"})`,
        partial: party !== will,
      }));
  });
}

const RESTRICTIONS: Readonly<Record<StoredRule["kind"], string>> = {
  owned: "only a key's owner may change it",
  append: "clients may only create keys",
  joint: "only proposals change keys",
};

function restrictionText(rule: StoredRule | null): string {
  return rule ? RESTRICTIONS[rule.kind] : "any client with write rights may change any key";
}

export function ruleEffects({ before, after, rules }: PossibleStates): Effect[] {
  const [had, has] = [new RuleFinder(before.rules), new RuleFinder(after.rules)];
  return rules.assignedKeys.flatMap((prefix) => {
    const [was, will] = [restrictionText(had.of(prefix)), restrictionText(has.of(prefix))];
    // Rules cannot be nested, so a rule that covers the prefix today is deleted first, and its own effect shows the gap.
    const others = rules.of(prefix).slice(1).map(restrictionText);
    return [...new Set([will, ...others])]
      .filter((text) => text !== was)
      .map((text) => ({
        code: "RULE",
        text: `under ${quotedKey(prefix)}, ${text} (before: ${was})`,
        partial: text !== will,
      }));
  });
}
