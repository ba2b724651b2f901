/**
 * Counts each party's replicas and administrator keys by their names (protocol section 11). Software cannot detect that
 * two names belong to the same party.
 */

import { hex } from "../../protocol/base/bytes.ts";
import { partyOf } from "../../protocol/governance/names.ts";
import { memberOf, type View } from "../../protocol/ordering/view.ts";
import type { Finding } from "./finding.ts";

/** The number of replicas and administrator keys that one party holds. */
export interface PartyShare {
  /** Null for all keys without a name. */
  readonly party: string | null;
  readonly replicas: number;
  readonly administrators: number;
}

export interface NamedView {
  readonly view: View;
  /** Names by signing key or client id, in hex. */
  readonly names: ReadonlyMap<string, string>;
  readonly namesUnread?: boolean | undefined;
}

export function partyOfKey(names: Pick<NamedView["names"], "get">, key: string): string | null {
  const name = names.get(key);
  return name === undefined ? null : partyOf(name);
}

export function administeringParties(view: View, names: Pick<NamedView["names"], "get">): string[] {
  return view.administrators.flatMap((key) => partyOfKey(names, hex(key)) ?? []);
}

export function seatsOf({ members, administrators }: View): { role: string; key: string }[] {
  return [
    ...members.map(({ id, signKey }) => ({ role: `replica ${id}`, key: hex(signKey) })),
    ...administrators.map((key) => ({ role: "administrator", key: hex(key) })),
  ];
}

export const seatKeysOf = (view: View): string[] => seatsOf(view).map(({ key }) => key);

/** A key that takes another role counts too, such as a replica's key that becomes an administrator's. */
export function listNewSeats(before: View, after: View): ReturnType<typeof seatsOf> {
  const held = new Set(seatsOf(before).map(({ role, key }) => role + key));
  return seatsOf(after).filter(({ role, key }) => !held.has(role + key));
}

/** Sorted by name; keys without a name come last. */
export function sharesOf({ view, names }: NamedView): PartyShare[] {
  const replicas = view.members.map(({ signKey }) => partyOfKey(names, hex(signKey)));
  const administrators = view.administrators.map((key) => partyOfKey(names, hex(key)));
  const all = new Set([...replicas, ...administrators]);
  const parties = [...[...all].filter((party) => party !== null).sort(), ...(all.has(null) ? [null] : [])];
  return parties.map((party) => ({
    party,
    replicas: replicas.filter((each) => each === party).length,
    administrators: administrators.filter((each) => each === party).length,
  }));
}

/** Warns if a party would gain more than f replicas, or several administrator keys. */
export function concentrations(before: NamedView, after: NamedView): string[] {
  const shares = sharesOf(before);
  const { f } = after.view;
  // If f is already 0, every replica is trusted, so one replica per party needs no warning.
  const most = (view: View): number => (before.view.f === 0 ? Math.max(1, view.f) : view.f);
  return sharesOf(after).flatMap(({ party, replicas, administrators }) => {
    if (party === null) return [];
    const was = shares.find((share) => share.party === party) ?? { replicas: 0, administrators: 0 };
    const found: string[] = [];
    if (administrators > Math.max(1, was.administrators)) {
      found.push(`${party} would have ${administrators} administrators' keys`);
    }
    if (replicas - most(after.view) > Math.max(0, was.replicas - most(before.view))) {
      const tolerated = f === 0 ? "no faulty one" : `only ${f} faulty ${f === 1 ? "one" : "ones"}`;
      const who = f === 0 && replicas === 1 ? "a single party" : party;
      found.push(`${who} would have ${replicas} of the replicas, but the cluster tolerates ${tolerated}`);
    }
    return found;
  });
}

/**
 * With f = 0, a single replica can stall a leader change forever. Warns if a departing replica would get that power.
 */
export function unguardedRemovals(before: View, later: readonly View[]): string[] {
  const last = later.at(-1);
  if (!last || before.f === 0) return [];
  const ids = later.flatMap(({ f, members }) => (f === 0 ? members.map(({ id }) => id) : []));
  return [...new Set(ids)]
    .filter((id) => !memberOf(last, id))
    .map(
      (id) =>
        `replica ${id} would still be a member when f is 0, and could stop the cluster permanently if it is down or faulty (replacing it is safe)`,
    );
}

/** A cluster without tolerance trusts every replica. */
export function lostTolerance({ view: before }: NamedView, { view }: NamedView): string[] {
  return before.f > 0 && view.f === 0 ? ["f would be 0, so one failed replica stops the cluster"] : [];
}

/** Warns of replica and administrator keys that would newly lack a name. */
export function newlyUnnamed(before: NamedView, after: NamedView): string[] {
  // Where one administrator decides alone, names limit nobody.
  if (before.namesUnread || before.view.administratorThreshold === 1) return [];
  const unnamed = ({ view, names }: NamedView): string[] =>
    seatsOf(view)
      .filter(({ key }) => !names.has(key))
      .map(({ role, key }) => `the key ${key} (${role}) would have no name, so it could belong to any party`);
  const known = new Set(unnamed(before));
  return unnamed(after).filter((text) => !known.has(text));
}

/** Warns of new keys, whose file could have been swapped in transit. */
export function newKeys(before: NamedView, after: NamedView): string[] {
  if (listNewSeats(before.view, after.view).length === 0) return [];
  return ["confirm the new keys with their owner, over a channel that the proposer does not control"];
}

/** Warns if f faulty administrators could make or block a change. */
export function weakThreshold({ view: before }: NamedView, { view }: NamedView): Finding[] {
  const { f, administratorThreshold: threshold } = view;
  const keys = view.administrators.length;
  const same = threshold === before.administratorThreshold && keys === before.administrators.length && f === before.f;
  if (same || (keys === 1 && before.administrators.length === 1) || (f < threshold && threshold <= keys - f)) return [];
  const then = threshold <= f ? "make" : "block";
  const text = `${threshold} of ${keys} administrators would have to sign, so ${f} faulty ${f === 1 ? "one" : "ones"} could ${then} any change`;
  const wasSafe = before.administratorThreshold > Math.max(1, before.f);
  return [{ code: wasSafe && threshold <= f ? "LOW_THRESHOLD" : "THRESHOLD", text }];
}
