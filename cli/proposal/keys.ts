/** Resolves an id, a name or an id prefix that a user typed to a key, client or member. */

import { QuorateError } from "../../protocol/base/errors.ts";
import { isName, isPartyName, shownName } from "../../protocol/governance/names.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { usageError } from "../terminal/exit.ts";

export const WHOLE_KEY = /^[0-9a-f]{64}$/;
const BEGINNING = /^[0-9a-f]{8,63}$/;

export interface Candidates {
  readonly keys: readonly string[];
  readonly names: ReadonlyMap<string, string>;
  readonly what: string;
}

export function mayName(word: string): boolean {
  return isName(word) || BEGINNING.test(word);
}

/**
 * Never guesses: a name can belong to several keys, and can look like the digits of another.
 * @throws CommandExit (usage)
 */
export function keyMeant(word: string, among: Candidates): string {
  const { keys, names, what } = among;
  const fits = (key: string): boolean => names.get(key) === word || (BEGINNING.test(word) && key.startsWith(word));
  const [first, ...others] = [...new Set(keys.filter(fits))];
  if (first === undefined)
    throw usageError(
      `no ${what} has the name ${word}, or starts with these digits; see kv name list and kv client list`,
    );
  if (others.length === 0) return first;
  const all = [first, ...others].map((key) => `${shownName(names.get(key), key)} ${key}`).join(", ");
  throw usageError(`${word} is ambiguous; specify all 64 digits of one of these: ${all}`);
}

/** Like `keyMeant`, but a party's name means all clients with exactly that name. @throws CommandExit (usage) */
export function clientsMeant(word: string, among: Candidates): string[] {
  if (among.keys.includes(word)) return [word];
  const named = among.keys.filter((key) => among.names.get(key) === word);
  return named.length > 1 && isPartyName(word) && !BEGINNING.test(word) ? named : [keyMeant(word, among)];
}

/** @throws QuorateError REFUSED */
export function knownMember(view: View, id: ReplicaId): Member {
  const member = memberOf(view, id);
  if (member) return member;
  const ids = view.members.map((other) => other.id).join(", ");
  throw new QuorateError("REFUSED", `replica ${id} is not a member; the members are ${ids}`, {
    reason: "NOT_A_MEMBER",
  });
}
