/** The effects on what clients may do: their rights, their parties, and the rules that bind them all. */

import { counted, timeText } from "../../../client/base/text.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { partyOf, shownName } from "../../../protocol/governance/names.ts";
import type { StoredRule } from "../../../protocol/governance/rules.ts";
import { prefixOf } from "../../../protocol/store/key-ranges.ts";
import { type ClientPermissions, permissionsIn } from "../access-state.ts";
import { keysOfBoth, type Transition } from "../after-steps.ts";
import type { Finding } from "../finding.ts";
import { partyOfKey, seatKeysOf } from "../parties.ts";
import type { Shape } from "../standard.ts";
import { quotedKey } from "./phrases.ts";
import type { Effect, Fact } from "./ranking.ts";

type Prefixes = Record<"read" | "write", readonly string[]>;

/** The prefixes of `a` that `b` does not cover. Short ones come first, because they cover the most keys. */
export function prefixFacts(a: Prefixes | null, b: Prefixes | null): Fact[] {
  return (["read", "write"] as const).flatMap((right) =>
    (a?.[right] ?? [])
      .filter((prefix) => prefixOf(b?.[right] ?? [], prefix) === null)
      .sort((x, y) => x.length - y.length)
      .map((prefix): Fact => [right, { prefix }]),
  );
}

/** What `a` may do and `b` may not. */
function excess(a: ClientPermissions, b: ClientPermissions): Fact[] {
  const prefixes = prefixFacts(a.rights, b.rights);
  const { party } = a;
  if (!a.rights || party === null) return prefixes;
  if (party !== b.party || !b.rights) prefixes.push(["act for", party]);
  if (a.isMain && (!b.isMain || party !== b.party)) prefixes.push(["add and revoke the clients of", party]);
  return prefixes;
}

export function abilitiesText(abilities: readonly Fact[]): string {
  const byVerb = new Map<string, string[]>();
  for (const [verb, object] of abilities)
    byVerb
      .getOrInsert(verb, [])
      .push(typeof object === "string" ? object : object.prefix ? quotedKey(object.prefix) : "every key");
  return [...byVerb].map(([verb, objects]) => `${verb} ${objects.join(", ")}`).join("; ");
}

const endOf = ({ expiresMs }: ClientPermissions): number => expiresMs ?? Number.POSITIVE_INFINITY;

function outlasts(a: ClientPermissions, b: ClientPermissions): boolean {
  return a.rights !== null && b.rights !== null && endOf(a) > endOf(b);
}

export function untilText({ expiresMs }: Pick<ClientPermissions, "expiresMs">): string {
  return expiresMs === null ? "without expiry" : `until ${timeText(expiresMs)}`;
}

export function expiryFacts({ expiresMs }: Pick<ClientPermissions, "expiresMs">): Fact[] {
  return expiresMs === null ? [["without", "expiry"]] : [];
}

function expiryText(was: ClientPermissions, will: ClientPermissions): string {
  return `will have rights ${untilText(will)} (before: ${was.expiresMs === null ? "no expiry" : timeText(was.expiresMs)})`;
}

function gainTexts(was: ClientPermissions, will: ClientPermissions): string[] {
  const gained = excess(will, was);
  return [
    ...(gained.length > 0 ? [`gains: ${abilitiesText(gained)} (${untilText(will)})`] : []),
    ...(outlasts(will, was) ? [expiryText(was, will)] : []),
  ];
}

function lossTexts(was: ClientPermissions, will: ClientPermissions): string[] {
  const lost = excess(was, will);
  return [
    ...(lost.length > 0 ? [`loses: ${abilitiesText(lost)}`] : []),
    ...(outlasts(was, will) ? [expiryText(was, will)] : []),
  ];
}

/** The gains of an added client that its prefixes do not show. */
function addedClientTexts({ before, after }: Transition, id: string, newParty: string | null): string[] {
  const [was, will] = [before.clients.get(id), after.clients.get(id)];
  if (!was || !will) return [];
  if (was.parent !== null && will.parent === null)
    return [
      `gains: rights of its own, which revoking ${shownName(before.names.get(was.parent), was.parent)} no longer ends`,
    ];
  // While it has no party, replicas list it with an empty grant. Its stored grant applies again once it has one.
  if (newParty === null || was.state !== "granted" || was.read.length + was.write.length > 0) return [];
  return [`may regain the rights that ${newParty} once gave it, up to those of the main client of ${newParty}`];
}

interface Holder extends Required<Pick<Effect, "count" | "facts">> {
  readonly who: string;
}

const NOBODY: ClientPermissions = { rights: null, party: null, isMain: false, expiresMs: null };

/** Of the party that `leaves`, one main client is listed and the others are counted, because it can add any number. */
export function rightsEffects(transition: Transition, leaves: string | null): Record<"gains" | "losses", Effect[]> {
  const { before, after } = transition;
  const [had, has] = [permissionsIn(before), permissionsIn(after)];
  const [gains, losses] = [new Map<string, Holder[]>(), new Map<string, Holder[]>()];
  const ids = keysOfBoth(before.clients, after.clients);
  const ended = ids.filter(
    (id) => leaves && partyOfKey(before.names, id) === leaves && had(id).rights && !has(id).rights,
  );
  const listed = ended.find((id) => had(id).isMain) ?? ended[0];
  const others = new Set(ended.filter((id) => id !== listed));
  for (const id of ids.filter((each) => !others.has(each))) {
    const [was, will, oldName, newName] = [had(id), has(id), before.names.get(id), after.names.get(id)];
    const gained = [...gainTexts(was, will), ...addedClientTexts(transition, id, was.party ? null : will.party)];
    // A later expiry, or a grant of its own, extends all that the client may do.
    const wider = excess(will, gained.every((text) => text.endsWith(`(${untilText(will)})`)) ? was : NOBODY);
    const lost = lossTexts(was, will);
    const holder = (name: string | undefined, facts: Fact[], isFirst: boolean): Holder => ({
      who: shownName(name, id),
      count: Number(isFirst),
      facts: [["of", name ? partyOf(name) : "no party"], ...facts],
    });
    for (const [at, text] of gained.entries())
      gains.getOrInsert(text, []).push(holder(newName ?? oldName, [...wider, ...expiryFacts(will)], at === 0));
    for (const [at, text] of lost.entries())
      losses.getOrInsert(text, []).push(holder(oldName ?? newName, excess(was, will), at === 0));
  }
  const rest = `${others.size > 1 ? "each of " : ""}${counted(others.size, "other client")} of ${leaves}`;
  if (others.size > 0) losses.getOrInsert("loses: all rights", []).push({ who: rest, count: others.size, facts: [] });
  const findings = (code: string, groups: Map<string, Holder[]>): Effect[] =>
    [...groups].map(([text, holders]) => ({
      code,
      text: `${holders.length > 1 ? "each of " : ""}${holders
        .map(({ who }) => who)
        .sort()
        .join(", ")} ${text}`,
      count: holders.reduce((sum, { count }) => sum + count, 0),
      facts: holders.flatMap(({ facts }) => facts),
    }));
  return { gains: findings("RIGHTS_GAINED", gains), losses: findings("RIGHTS_LOST", losses) };
}

export function unrevokedWarnings({ after }: Transition, shape: Shape): Finding[] {
  if (shape.type !== "party" || shape.leaves === null) return [];
  const [has, joining] = [permissionsIn(after), hex(shape.joins?.client ?? "")];
  const own = [...after.clients.keys()].filter((id) => partyOfKey(after.names, id) === shape.leaves);
  const { length } = own.filter((id) => id !== joining && has(id).rights);
  const text = `${counted(length, "client")} of ${shape.leaves} will keep rights; check kv client list`;
  return length > 0 ? [{ code: "KEEPS_ACCESS", text }] : [];
}

/**
 * A NAME can run without the GRANT that narrows its client's rights, which then reach the keys of another party. So can
 * a GRANT that widens the rights of that client's parent.
 */
export function keptRightsWarnings({ before, after, renamed }: Transition): Finding[] {
  const [had, has] = [permissionsIn(before), permissionsIn(after)];
  const keeps = permissionsIn({ ...after, clients: before.clients });
  const warning = (id: string, kept: ClientPermissions, when: string): Finding[] => {
    const more = gainTexts(has(id), kept);
    if (more.length === 0 || excess(kept, had(id)).length === 0) return [];
    const text = `if only ${when}, ${shownName(after.names.get(id), id)} keeps its present grant, and so also ${more.join(" and ")}`;
    return [{ code: "PARTIAL_GAINS", text }];
  };
  const isRegranted = (id: string | null): boolean => id !== null && after.clients.get(id) !== before.clients.get(id);
  const followers = [...before.clients].filter(([id, { parent }]) => isRegranted(id) && isRegranted(parent));
  const follows = permissionsIn({ ...after, clients: new Map([...after.clients, ...followers]) });
  return [
    ...renamed.flatMap((id) => warning(id, keeps(id), "its name changes")),
    ...followers.flatMap(([id]) => warning(id, follows(id), "its parent's grant changes")),
  ];
}

/**
 * A name matters even where it gives no right yet: a grant may follow, its party may join, and in an open cluster no
 * grant is needed.
 */
export function nameEffects({ before, after, renamed }: Transition): Effect[] {
  // The key of a new seat may really be a client's id.
  const [seats, has] = [seatKeysOf((before.open ? before : after).view), permissionsIn(after)];
  return renamed
    .filter((key) => before.names.has(key) || !(seats.includes(key) || (has(key).rights && has(key).party)))
    .map((key) => {
      const outcome = after.names.has(key) ? `will be named ${after.names.get(key)}` : "will have no name";
      const acts = before.open && has(key).party ? `, so a client with this id acts for ${has(key).party}` : "";
      const facts: Fact[] = [["to", partyOfKey(after.names, key) ?? "no party"]];
      return { code: "NAME", text: `key ${shownName(before.names.get(key), key)} ${outcome}${acts}`, facts };
    });
}

const RESTRICTIONS: Readonly<Record<StoredRule["kind"], string>> = {
  owned: "only a key's owner may change it",
  append: "clients may only create keys",
  joint: "only proposals change keys",
};

export function restrictionText(rule: StoredRule | undefined): string {
  if (!rule) return "any client with write rights may change any key";
  if (rule.variant === "numbered") return "clients may only append numbered entries";
  if (rule.variant === null) return RESTRICTIONS[rule.kind];
  const may = rule.kind === "owned" ? "change any key" : "only create keys";
  return `a new name belongs to its creator, and an existing one to its last writer; only the owner writes the name and its folder, where it may ${may}`;
}

export function ruleEffects({ before, after }: Transition): Finding[] {
  const byPrefix = (rules: readonly StoredRule[]) => new Map(rules.map((rule) => [rule.prefix, rule]));
  const [had, has] = [byPrefix(before.rules), byPrefix(after.rules)];
  return keysOfBoth(had, has).flatMap((prefix) => {
    const [was, will] = [restrictionText(had.get(prefix)), restrictionText(has.get(prefix))];
    return was === will ? [] : [{ code: "RULE", text: `under ${quotedKey(prefix)}, ${will} (before: ${was})` }];
  });
}
