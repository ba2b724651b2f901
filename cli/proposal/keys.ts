/** Finds the key or client that a user means by a name, or by the digits that are shown beside a name. */

import { isName, shownName } from "../../protocol/governance/names.ts";
import { usageError } from "../terminal/exit.ts";

export const WHOLE_KEY = /^[0-9a-f]{64}$/;
const BEGINNING = /^[0-9a-f]{8,63}$/;

export function mayName(word: string): boolean {
  return isName(word) || BEGINNING.test(word);
}

/**
 * Never guesses: a name can belong to several keys, and can look like the digits of another.
 * @throws CommandExit (usage)
 */
export function keyMeant(
  word: string,
  among: { readonly keys: readonly string[]; readonly names: ReadonlyMap<string, string>; readonly what: string },
): string {
  const { keys, names, what } = among;
  const fits = (key: string): boolean => names.get(key) === word || (BEGINNING.test(word) && key.startsWith(word));
  const [first, ...others] = [...new Set(keys.filter(fits))];
  if (first === undefined)
    throw usageError(
      `no ${what} has the name ${word}, or begins with these digits; see kv name list and kv client list`,
    );
  if (others.length === 0) return first;
  const all = [first, ...others].map((key) => `${shownName(names.get(key), key)} ${key}`).join(", ");
  throw usageError(`${word} can mean several; give the 64 digits of one: ${all}`);
}
