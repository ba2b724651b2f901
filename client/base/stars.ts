/** Refuses a rule's or grant's prefix that looks like a glob: a rule on `names/*` would protect nothing. */

import { QuorateError } from "../../protocol/base/errors.ts";
import { KEY, type Kind, listOf } from "./kinds.ts";
import type { Key } from "./kv-types.ts";

/**
 * A prefix that is given as bytes is meant literally. `literal` says how to give one.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function refuseStars(lists: readonly (readonly Key[] | undefined)[], literal = "pass it as bytes"): void {
  for (const prefix of lists.flat()) {
    if (typeof prefix !== "string" || !/\*(\/|$)/.test(prefix)) continue;
    const meant = JSON.stringify(prefix.slice(0, prefix.indexOf("*")));
    const todo = `a prefix covers every key that begins with it, so you probably mean ${meant}; for a literal *, ${literal}`;
    throw new QuorateError("INVALID_ARGUMENT", `the * in the prefix ${JSON.stringify(prefix)} is no wildcard; ${todo}`);
  }
}

export const PREFIXES: Kind = (value, ...place) => {
  const prefixes = listOf(KEY)(value, ...place) as Key[];
  refuseStars([prefixes]);
  return prefixes;
};
