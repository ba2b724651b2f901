/**
 * Who may do what (docs/internals/rules.md, "Parties"). Replicas enforce these functions, and listings and reviews show
 * them. Clients are identified by any string, and prefixes are latin1 strings.
 *
 * Invariant: an added client never has a right that its parent lacks, and has none unless its parent is a main client
 * of its party.
 */
import type { Rights } from "../ordering/grants.ts";
import { canonicalPrefixes, commonPrefixes, overlapsPrefix } from "../store/key-ranges.ts";
import { partyOf } from "./names.ts";

export interface Succession {
  /** The parties of the current administrators. */
  readonly parties: readonly string[];
  /** By removed party. */
  readonly successors: ReadonlyMap<string, string>;
}

export interface PermissionSources {
  readonly parties: readonly string[];
  readonly sharedPrefixes: readonly string[];
  nameOf(client: string): string | null;
  /** The main client that added this one, or null. */
  parentOf(client: string): string | null;
  /** Null if the client has no grant, or it has expired. */
  grantOf(client: string): Rights | null;
}

export interface Permissions {
  readonly party: string | null;
  /** Whether the client may add and revoke its party's clients. */
  readonly isMain: boolean;
  /** The rights in force; null if there are none. */
  readonly rights: Rights | null;
}

/** The sorted parties of administrators with these names. */
export function partiesNamed(names: readonly string[]): string[] {
  return [...new Set(names.map(partyOf))].sort();
}

export function partyNamed(parties: readonly string[], name: string | null): string | null {
  return name === null ? null : (parties[parties.indexOf(partyOf(name))] ?? null);
}

/** The party that owns what a client with this name has written: its own or, if that was removed, the successor. */
export function ownerNamed({ parties, successors }: Succession, name: string | null): string | null {
  let party = name === null ? undefined : partyOf(name);
  // Successors may form a cycle.
  for (let steps = 0; party !== undefined && steps <= successors.size; steps++) {
    if (parties.includes(party)) return party;
    party = successors.get(party);
  }
  return null;
}

/** The party whose main client this is, or null. Cheaper than `permissionsOf`, which merges prefixes. */
export function partyLedBy(sources: PermissionSources, client: string): string | null {
  if (sources.grantOf(client) === null || sources.parentOf(client) !== null) return null;
  const name = sources.nameOf(client);
  return partyNamed(sources.parties, name) === name ? name : null;
}

export function permissionsOf(sources: PermissionSources, client: string): Permissions {
  const name = sources.nameOf(client);
  const party = partyNamed(sources.parties, name);
  const grant = sources.grantOf(client);
  const parent = sources.parentOf(client);
  if (grant === null) return { party, isMain: false, rights: null };
  if (parent !== null) {
    const above = sources.parentOf(parent) === null ? permissionsOf(sources, parent) : null;
    const limit = above?.isMain && above.party === party ? above.rights : null;
    return { party, isMain: false, rights: limit && common(grant, limit) };
  }
  const isMain = partyLedBy(sources, client) !== null;
  const shared = isMain ? sources.sharedPrefixes : [];
  if (shared.length === 0) return { party, isMain, rights: grant };
  const withShared = (own: readonly string[]): string[] => canonicalPrefixes([...own, ...shared]);
  return { party, isMain, rights: { read: withShared(grant.read), write: withShared(grant.write) } };
}

/**
 * Whether `permissionsOf` gives any rights. Its cost does not multiply a party's clients by their parent's prefixes.
 */
export function hasRights(sources: PermissionSources, client: string): boolean {
  const grant = sources.grantOf(client);
  const parent = sources.parentOf(client);
  if (grant === null || parent === null) return grant !== null;
  const party = partyLedBy(sources, parent);
  const limit = sources.grantOf(parent);
  if (party === null || limit === null || party !== partyNamed(sources.parties, sources.nameOf(client))) return false;
  const overlap = (own: readonly string[], above: readonly string[]): boolean =>
    own.some((prefix) => overlapsPrefix(above, prefix) || overlapsPrefix(sources.sharedPrefixes, prefix));
  return overlap(grant.read, limit.read) || overlap(grant.write, limit.write);
}

function common(a: Rights, b: Rights): Rights | null {
  const rights = { read: commonPrefixes(a.read, b.read), write: commonPrefixes(a.write, b.write) };
  return rights.read.length + rights.write.length === 0 ? null : rights;
}
