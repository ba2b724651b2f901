/** The effects on who owns keys, on the offers that exist, and on whose quota keys count towards. */

import { counted } from "../../../client/base/text.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { JOINT_WRITER_ID, partyOf, shownName } from "../../../protocol/governance/names.ts";
import { ownerNamed } from "../../../protocol/governance/permissions.ts";
import { givesOwners, OFFER_PREFIX, RuleFinder, SUCCESSOR_PREFIX } from "../../../protocol/governance/rules.ts";
import { type KeyRange, rangeOfPrefix } from "../../../protocol/store/key-ranges.ts";
import { namesGivenBy, type Reviewed } from "../access.ts";
import { type AccessState, type PresentRange, successionOf } from "../access-state.ts";
import { keysOfBoth, type Transition } from "../after-steps.ts";
import type { Finding } from "../finding.ts";
import { administeringParties, partyOfKey } from "../parties.ts";
import { quotedKey } from "./phrases.ts";
import type { Effect, Fact } from "./ranking.ts";

/** A party; null for a key that has no owner under an `owned` rule; undefined without such a rule. */
export type Owner = string | null | undefined;

interface Move {
  readonly from: Owner;
  readonly to: Owner;
  readonly prefix: string;
  /** Whether the keys that this client wrote are among those that move. `writer` is in hex, and empty if unknown. */
  includes(writer: string): boolean;
}

export interface Contents {
  of(range: KeyRange): PresentRange | undefined;
  /** The number of keys last written by a client that a step names. */
  keysOf(client: string): number;
}

/** The owner of a key under this prefix, by its writer. A key in a folder goes by the writer of its name. */
export function ownersIn(state: AccessState, prefix: string): (writer: string) => Owner {
  const succession = successionOf(state);
  const rule = new RuleFinder(state.rules).of(prefix);
  const isOwned = rule !== null && givesOwners(rule);
  return (id) =>
    isOwned ? ownerNamed(succession, id === JOINT_WRITER_ID ? null : (state.names.get(id) ?? null)) : undefined;
}

export function ownedPrefixes(...states: AccessState[]): string[] {
  return [...new Set(states.flatMap(({ rules }) => rules.filter(givesOwners).map(({ prefix }) => prefix)))];
}

function hasFolders({ rules }: AccessState, prefix: string): boolean {
  return rules.some((rule) => rule.prefix === prefix && rule.variant === "per-folder");
}

function ownerMoves({ before, after }: Transition): Move[] {
  // One writer is enough for those whose names have the same parties. The empty one stands for those without a name.
  const classOf = (id: string): string => JSON.stringify([partyOfKey(before.names, id), partyOfKey(after.names, id)]);
  const named = keysOfBoth(before.names, after.names).filter((id) => id !== JOINT_WRITER_ID);
  const samples = ["", JOINT_WRITER_ID, ...new Map(named.map((id) => [classOf(id), id])).values()];
  return ownedPrefixes(before, after).flatMap((prefix) => {
    const [was, will] = [ownersIn(before, prefix), ownersIn(after, prefix)];
    const moves = samples.map((id) => ({ from: was(id), to: will(id) })).filter(({ from, to }) => from !== to);
    return [...new Map(moves.map((move) => [JSON.stringify(move), move])).values()].map(({ from, to }) => {
      return { from, to, prefix, includes: (writer: string) => was(writer) === from && will(writer) === to };
    });
  });
}

/** Below level 8, a joint write could store a successor without any effect. */
function activatesSuccessors({ before, after }: Transition): boolean {
  return before.level === SINCE.successors - 1 && after.level >= SINCE.successors;
}

/** The ranges whose contents `ownerEffects` needs. */
export function rangesOfOwners(transition: Transition): KeyRange[] {
  const moves = ownerMoves(transition);
  const changes = moves.length + transition.renamed.length > 0;
  const offered = ownedPrefixes(transition.after).filter((prefix) => changes || widensOffers(transition, prefix));
  return [
    ...(activatesSuccessors(transition) ? [SUCCESSOR_PREFIX] : []),
    ...offered.map((prefix) => OFFER_PREFIX + prefix),
    ...moves.map(({ prefix }) => prefix),
  ].map(rangeOfPrefix);
}

/** Whether the prefix gets owners or folders only now, loses its folders, or a party may join that an offer names. */
function widensOffers({ before, after }: Transition, prefix: string): boolean {
  const { parties } = successionOf(before);
  return (
    hasFolders(before, prefix) !== hasFolders(after, prefix) ||
    !ownedPrefixes(before).includes(prefix) ||
    successionOf(after).parties.some((party) => !parties.includes(party))
  );
}

/** How many keys of the range have one of these writers, in words; null if certainly none. */
function countIn(found: PresentRange | undefined, what: string, includes: (writer: string) => boolean): string | null {
  const keys = (found?.writers ?? []).reduce((sum, { id, keys }) => sum + (includes(hex(id)) ? keys : 0), 0);
  if (found !== undefined && !found.more && found.changingKeys === undefined)
    return keys === 0 ? null : counted(keys, what);
  return keys > 0 ? `at least ${counted(keys, what)}` : `an unknown number of ${what}s`;
}

function moveText({ from, to }: Move): string {
  if (typeof to === "string")
    return typeof from === "string" ? `will pass from ${from} to ${to}` : `will belong to ${to}`;
  if (typeof from === "string") return `will no longer belong to ${from}${to === null ? ", and have no owner" : ""}`;
  return to === null ? "will have no owner, so only proposals change them" : "will no longer be protected";
}

export function ownerEffects(transition: Transition, contents: Contents): Effect[] {
  const moves: Move[] = [];
  const [gained, lost] = [new Map<string, string[]>(), new Map<string, string[]>()];
  for (const move of ownerMoves(transition)) {
    const count = countIn(contents.of(rangeOfPrefix(move.prefix)), "key", move.includes);
    if (count === null) continue;
    moves.push(move);
    const keys = `${count} under ${quotedKey(move.prefix)}`;
    const state = move.to === undefined ? transition.before : transition.after;
    (move.to ? gained : lost)
      .getOrInsert(moveText(move), [])
      .push(hasFolders(state, move.prefix) ? `the names among ${keys}, with their folders,` : keys);
  }
  const effect = (code: string, text: string, keys: readonly string[]): Effect => {
    const own = moves.filter((move) => moveText(move) === text);
    const facts = own.flatMap(({ from, to, prefix }): Fact[] => [
      ["from", from ?? "nobody"],
      ["to", to ?? "nobody"],
      ["among", { prefix }],
    ]);
    return { code, text: `${keys.join(", ")} ${text}`, count: own.length, facts };
  };
  return [
    ...gained.entries().map(([text, keys]) => effect("OWNER", text, keys)),
    ...lost.entries().map(([text, keys]) => effect("OWNER_LOST", text, keys)),
    ...regroupedFolders(transition, contents),
    ...revivedOffers(transition, contents, moves),
    ...storedSuccessors(transition, contents),
  ];
}

/**
 * Which keys are in which folder is not read, so this names every key under a rule that gains or loses `per-folder`.
 */
function regroupedFolders({ before, after }: Transition, contents: Contents): Effect[] {
  return after.rules.filter(givesOwners).flatMap(({ prefix, variant }) => {
    const had = hasFolders(before, prefix);
    const count =
      had === (variant === "per-folder") ? null : countIn(contents.of(rangeOfPrefix(prefix)), "key", () => true);
    if (count === null) return [];
    const fate = had
      ? "will belong to the party that wrote it, and no longer to the owner of the folder's name"
      : "will belong to the party that wrote the folder's name, whoever wrote the key itself; without that name it will have no owner, so only proposals change it";
    const text = `of ${count} under ${quotedKey(prefix)}, each one in a folder ${fate}`;
    return [{ code: "OWNER", text, facts: [["in the folders of", { prefix }]] }];
  });
}

/**
 * An offer that does not count today can begin to, if its key gets a rule or another owner, its writer another party,
 * or its addressee joins.
 */
function revivedOffers(transition: Transition, contents: Contents, moves: readonly Move[]): Finding[] {
  const { after, renamed } = transition;
  const counts = ownedPrefixes(after).flatMap((prefix) => {
    const offers = contents.of(rangeOfPrefix(OFFER_PREFIX + prefix));
    const concernsAll = widensOffers(transition, prefix) || moves.some((move) => move.prefix === prefix && move.to);
    const count = offers && countIn(offers, "offer", (id) => concernsAll || renamed.includes(id));
    return count && (concernsAll || renamed.length > 0) ? [`${count} of keys under ${quotedKey(prefix)}`] : [];
  });
  const text = `${counts.join(", ")} may begin to count; check the keys under ${quotedKey(OFFER_PREFIX)}`;
  return counts.length > 0 ? [{ code: "OFFER", text }] : [];
}

function storedSuccessors(transition: Transition, contents: Contents): Finding[] {
  if (!activatesSuccessors(transition)) return [];
  const count = countIn(contents.of(rangeOfPrefix(SUCCESSOR_PREFIX)), "key", (id) => id === JOINT_WRITER_ID);
  const text = `${count} under ${quotedKey(SUCCESSOR_PREFIX)} will name successors, which get the keys of removed parties`;
  return count === null ? [] : [{ code: "SUCCESSOR", text }];
}

/**
 * Any key can be a client's id, and can write between the approval and the step. So this holds whatever the key is
 * today.
 */
export function movedUsage(
  crypto: Crypto,
  { steps, before, after }: Reviewed,
  known: (Transition & { contents: Contents }) | null,
): Effect[] {
  const names = namesGivenBy(crypto, steps);
  const keysByParty = new Map<string | null, string[]>();
  for (const [key, name] of names) {
    if (name !== "" && partyOfKey(before.names, key) === partyOf(name)) continue;
    keysByParty.getOrInsert(name === "" ? null : partyOf(name), []).push(key);
  }
  const parties = known ? successionOf(known.after).parties : administeringParties(after.view, after.names);
  const fateOf = (party: string | null, owner: string | null): string => {
    if (party === null) return "no party, outside every quota";
    if (parties.includes(party)) return `${party}, and to its quota`;
    const until = `${party}, and until that is a party, to`;
    if (!known || owner === null) return `${until} ${known ? "" : "its successor or "}no party, outside every quota`;
    return `${until} its successor ${owner}, and to no party's quota`;
  };
  return [...keysByParty].map(([party, keys]) => {
    const now = keys.reduce((sum, key) => sum + (known?.contents.keysOf(key) ?? 0), 0);
    const who = keys.map((key) => shownName(before.names.get(key), key));
    const data =
      now > 0
        ? `all data written by ${who.join(", ")} until this runs (now ${counted(now, "key")})`
        : `if ${who.join(" or ")} has written any data, it`;
    const owner = known && ownerNamed(successionOf(known.after), party);
    const text = `${data} passes to ${fateOf(party, owner)}`;
    return { code: "USAGE_MOVED", text, count: keys.length, facts: [["to", owner ?? party ?? "no party"]] };
  });
}
