/** The effects on who owns keys, on the offers that exist, and on whose quota keys count towards. */
import { hex } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { shownName } from "../../../protocol/governance/names.ts";
import { ownerNamed } from "../../../protocol/governance/permissions.ts";
import { OFFER_PREFIX, RuleFinder, SUCCESSOR_PREFIX } from "../../../protocol/governance/rules.ts";
import { type KeyRange, rangeOfPrefix } from "../../../protocol/store/key-ranges.ts";
import { JOINT_WRITER } from "../../../protocol/store/stamp.ts";
import { type AccessState, successionOf } from "../access-state.ts";
import { partyOfKey } from "../parties.ts";
import type { PresentRange } from "../settling.ts";
import { counted, type Effect, quotedKey } from "./phrases.ts";
import type { PossibleStates } from "./possible-states.ts";

/** A party; null for a key that has no owner under an `owned` rule; undefined without such a rule. */
export type Owner = string | null | undefined;

interface Move {
  readonly from: Owner;
  readonly to: Owner;
  readonly partial: boolean;
}

interface PrefixMove extends Move {
  readonly prefix: string;
  /** Whether the keys that this client wrote are among those that move. `writer` is in hex, and empty if unknown. */
  includes(writer: string): boolean;
}

export interface Contents {
  of(range: KeyRange): PresentRange | undefined;
  /** The number of keys last written by a client that a step names. */
  keysOf(client: string): number;
}

/** The owner of a key under this prefix, by its writer. */
export function ownersIn(state: AccessState, prefix: string): (writer: string) => Owner {
  const succession = successionOf(state);
  const isOwned = new RuleFinder(state.rules).of(prefix)?.kind === "owned";
  return (writer) => (isOwned ? ownerNamed(succession, state.names.get(writer) ?? null) : undefined);
}

function ownedPrefixes({ rules }: PossibleStates): string[] {
  return rules.keys.filter((prefix) => rules.of(prefix).some((rule) => rule?.kind === "owned"));
}

function ownerMoves(possible: PossibleStates): PrefixMove[] {
  const { before, after, names } = possible;
  // One writer is enough for those whose names have the same parties. The empty one stands for those without a name.
  const classOf = (id: string): string => JSON.stringify([possible.partiesOf(id), partyOfKey(after.names, id)]);
  const samples = [...new Map(["", ...names.keys].map((id) => [classOf(id), id])).values()];
  const idOf = ({ from, to, partial }: Move): string => JSON.stringify({ from, to, partial });
  return ownedPrefixes(possible).flatMap((prefix) => {
    const [was, will] = [ownersIn(before, prefix), ownersIn(after, prefix)];
    const movesOf = (writer: string): Move[] => {
      const [from, to] = [was(writer), will(writer)];
      const isNews = (other: Owner): boolean => other !== to && (other !== null || (from === to && to !== undefined));
      const others = possible.ownersOf(writer).filter(isNews);
      const moves = [{ from, to, partial: false }, ...others.map((other) => ({ from, to: other, partial: true }))];
      return moves.filter((move) => move.to !== from);
    };
    return [...new Map(samples.flatMap(movesOf).map((move) => [idOf(move), move]))].map(([id, move]) => ({
      ...move,
      prefix,
      includes: (writer: string) => movesOf(writer).some((each) => idOf(each) === id),
    }));
  });
}

/** Below level 8, a joint write could store a successor without any effect. */
function activatesSuccessors({ before, after }: PossibleStates): boolean {
  return before.level === SINCE.successors - 1 && after.level >= SINCE.successors;
}

/** The ranges whose contents `ownerEffects` needs. */
export function rangesOfOwners(possible: PossibleStates): KeyRange[] {
  const moves = ownerMoves(possible);
  const changes = moves.length + possible.names.assignedKeys.length > 0;
  const offered = ownedPrefixes(possible).filter((prefix) => changes || widensOffers(possible, prefix));
  return [
    ...(activatesSuccessors(possible) ? [SUCCESSOR_PREFIX] : []),
    ...offered.map((prefix) => OFFER_PREFIX + prefix),
    ...moves.map(({ prefix }) => prefix),
  ].map(rangeOfPrefix);
}

/** Whether the prefix gets its `owned` rule only now, or a party may join that an offer names. */
function widensOffers({ before, widest, rules }: PossibleStates, prefix: string): boolean {
  return rules.of(prefix)[0]?.kind !== "owned" || widest.parties.length > successionOf(before).parties.length;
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

export function ownerEffects(possible: PossibleStates, contents: Contents): Effect[] {
  const moves = ownerMoves(possible).flatMap((move) => {
    const count = countIn(contents.of(rangeOfPrefix(move.prefix)), "key", move.includes);
    return count === null ? [] : [{ ...move, text: `${count} under ${quotedKey(move.prefix)} ${moveText(move)}` }];
  });
  return [
    ...moves.map(({ text, partial, to }) => ({ code: typeof to === "string" ? "OWNER" : "OWNER_LOST", text, partial })),
    ...revivedOffers(possible, contents, moves),
    ...storedSuccessors(possible, contents),
    ...movedUsage(possible, contents),
  ];
}

/** An offer that does not count today can begin to, if its key gets a rule or another owner, its writer another party, or its addressee joins. */
function revivedOffers(possible: PossibleStates, contents: Contents, moves: readonly PrefixMove[]): Effect[] {
  return ownedPrefixes(possible).flatMap((prefix) => {
    const offers = contents.of(rangeOfPrefix(OFFER_PREFIX + prefix));
    const concernsAll = widensOffers(possible, prefix) || moves.some((move) => move.prefix === prefix && move.to);
    const count = offers && countIn(offers, "offer", (id) => concernsAll || possible.partiesOf(id).length > 1);
    if (!count || (!concernsAll && possible.names.assignedKeys.length === 0)) return [];
    const check = `check the keys under ${quotedKey(OFFER_PREFIX + prefix)}`;
    return [{ code: "OFFER", text: `${count} of keys under ${quotedKey(prefix)} may begin to count; ${check}` }];
  });
}

function storedSuccessors(possible: PossibleStates, contents: Contents): Effect[] {
  if (!activatesSuccessors(possible)) return [];
  const count = countIn(contents.of(rangeOfPrefix(SUCCESSOR_PREFIX)), "key", (id) => id === hex(JOINT_WRITER));
  const text = `${count} under ${quotedKey(SUCCESSOR_PREFIX)} will name successors, which get the keys of removed parties`;
  return count === null ? [] : [{ code: "SUCCESSOR", text }];
}

function movedUsage(possible: PossibleStates, contents: Contents): Effect[] {
  const { before, after } = possible;
  return possible.names.assignedKeys.flatMap((client) => {
    const keys = contents.keysOf(client);
    const [was, will] = [before, after].map((state) =>
      ownerNamed(successionOf(state), state.names.get(client) ?? null),
    );
    if (keys === 0 || possible.partiesOf(client).length === 1) return [];
    const written = `the keys last written by ${shownName(before.names.get(client), client)}, ${keys} in all,`;
    return possible
      .ownersOf(client)
      .filter((party) => party !== was)
      .map((party) => ({
        code: "USAGE_MOVED",
        text: `${written} and their quota usage move to ${party ?? "no party"}`,
        partial: party !== will,
      }));
  });
}
