/** Which writers' keys change their owner between two states, for each prefix that is under an `owned` rule in either. */

import { ownerNamed } from "../../protocol/governance/permissions.ts";
import { RuleFinder } from "../../protocol/governance/rules.ts";
import { type AccessState, successionOf } from "./access-state.ts";
import { partyOfKey } from "./parties.ts";

/** A party; null for a key that has no owner under an `owned` rule; undefined without such a rule. */
export type Owner = string | null | undefined;

export interface OwnerMove {
  readonly prefix: string;
  readonly from: Owner;
  readonly to: Owner;
  /** Whether the keys that this client wrote are among those that move. `writer` is in hex, and empty if unknown. */
  includes(writer: string): boolean;
}

/** The owner of a key under this prefix, by its writer. */
export function ownersIn(state: AccessState, prefix: string): (writer: string) => Owner {
  const succession = successionOf(state);
  const isOwned = new RuleFinder(state.rules).of(prefix)?.kind === "owned";
  return (writer) => (isOwned ? ownerNamed(succession, state.names.get(writer) ?? null) : undefined);
}

export function ownerMoves(before: AccessState, after: AccessState): OwnerMove[] {
  const owned = [...before.rules, ...after.rules].filter(({ kind }) => kind === "owned");
  // One writer for each pair of party names is enough. The empty one stands for those without a name.
  const partiesOf = (id: string): string => JSON.stringify([partyOfKey(before.names, id), partyOfKey(after.names, id)]);
  const ids = ["", ...before.names.keys(), ...after.names.keys()];
  const samples = [...new Map(ids.map((id) => [partiesOf(id), id])).values()];
  return [...new Set(owned.map(({ prefix }) => prefix))].flatMap((prefix) => {
    const [was, will] = [ownersIn(before, prefix), ownersIn(after, prefix)];
    const pairs = new Map(
      samples.map((id) => [
        `${was(id)}/${will(id)}/${typeof was(id)}/${typeof will(id)}`,
        { from: was(id), to: will(id) },
      ]),
    );
    return [...pairs.values()]
      .filter(({ from, to }) => from !== to)
      .map(({ from, to }) => ({ prefix, from, to, includes: (id: string) => was(id) === from && will(id) === to }));
  });
}
