/**
 * Executes GRANT, REVOKE and NAME (protocol section 11, "Removing a party").
 *
 * Invariants, from level 7 on:
 * 1. After the REVOKE of a party, no client with its name has rights, except the one that the statement exempts.
 * 2. Statements signed before that REVOKE was executed cannot undo this, in any delivery order.
 * 3. A GRANT with a name gives the rights and the name, or neither. Below level 10, a later NAME takes precedence.
 */

import { bytesOf, type Digest, latin1 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { decodeNaming, encodeNaming, partyOf } from "../../../protocol/governance/names.ts";
import { partyRevocationIn, splitGrant } from "../../../protocol/governance/party-access.ts";
import { PROPOSAL_STEPS_MAX } from "../../../protocol/governance/proposal.ts";
import { bars, nameSubject, type Removal, seatedParties, seatsOf } from "../../../protocol/governance/record.ts";
import {
  type AdministrationResult,
  administrationRefused,
  type Statement,
} from "../../../protocol/ordering/administration.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { JOINT_WRITER } from "../../../protocol/store/stamp.ts";
import type { Level } from "../administration/level.ts";
import type { StatementRecord } from "../administration/record.ts";
import type { BatchPlace } from "../clients/client-records.ts";
import { type Grants, OPEN_CLUSTER } from "./grants.ts";
import { NAMES_FULL, type Names } from "./names.ts";

export interface AccessParts {
  readonly record: StatementRecord;
  readonly grants: Grants;
  readonly names: Names;
  view(): View;
  readonly level: Level;
  /** Called for each revoked client, to release its resources. */
  revoked(client: Digest): void;
}

const PARTY_GONE = administrationRefused(
  "REFUSED",
  "that party was removed; add it again with kv party add, or give the key another name with kv name set",
);

export function executeGrant(parts: AccessParts, { body, number }: Statement, place: BatchPlace): AdministrationResult {
  const { grants, names, record, level } = parts;
  const { grant, name } = splitGrant(body);
  const client = level.inForce >= SINCE.partyAccess ? grants.clientOf(grant) : null;
  if (client === null) return grants.grant(body, place.timestampMs);
  const removals = [name, names.get(client)].flatMap((each) => removalFor(parts, each) ?? []);
  if (removals.some((removal) => bars(removal, client, number))) {
    return administrationRefused("REFUSED", "the client's party was removed after this grant was made");
  }
  if (removals.some(({ party }) => isGone(parts, party))) return PARTY_GONE;
  const renames = name !== null && number > (record.numberOf(nameSubject(client)) ?? -1);
  if (name !== null && !renames && name !== names.get(client) && level.inForce >= SINCE.wholeGrants) {
    return administrationRefused("REFUSED", "the client's name was changed after this grant was made; make a new one");
  }
  if (renames && !names.hasRoomFor(client)) return NAMES_FULL;
  const result = grants.grant(grant, place.timestampMs);
  return renames && result.type === "executed" ? names.change(encodeNaming({ key: bytesOf(client), name })) : result;
}

/** Revoking a party succeeds even if it has no clients, because this also cancels its pending grants. */
export function executeRevoke(parts: AccessParts, statement: Statement): AdministrationResult {
  const revocation = parts.level.inForce >= SINCE.partyAccess ? partyRevocationIn(statement) : null;
  if (revocation === null) return revokeClient(parts, statement.body);
  if (parts.grants.isOpen) return administrationRefused("INVALID_ARGUMENT", OPEN_CLUSTER);
  const { party, except } = revocation;
  revokeParty(parts, party, isGone(parts, party) ? null : except);
  return { type: "executed" };
}

/**
 * Call after the RECONFIGURE with this number has ended `before`. If it takes the last seat of a party whose REVOKE ran
 * while it was pending, the steps of a rival proposal may have given that party a client since.
 */
export function completeRemovals(parts: AccessParts, before: View, number: number): void {
  for (const party of partiesIn(parts, before).filter((each) => isGone(parts, each))) {
    // In a proposal that is dated ahead, the horizon is the number of the REVOKE, which may precede this step.
    const horizon = parts.record.removalOf(party)?.horizon ?? Number.NEGATIVE_INFINITY;
    if (number <= horizon + PROPOSAL_STEPS_MAX) revokeParty(parts, party, null);
  }
}

function partiesIn({ names }: AccessParts, view: View): string[] {
  return seatedParties(view, (key) => names.get(latin1(key)));
}

function isGone(parts: AccessParts, party: string): boolean {
  return parts.level.inForce >= SINCE.departures && !partiesIn(parts, parts.view()).includes(party);
}

function revokeParty(parts: AccessParts, party: string, except: Digest | null): void {
  for (const key of parts.names.keysOf(party)) if (key !== except) revokeClient(parts, bytesOf(key));
}

/** A NAME that arrives after its party's removal has the same effect as if it had arrived before. */
export function executeName(parts: AccessParts, { body, number }: Statement): AdministrationResult {
  const naming = decoded(() => decodeNaming(body));
  if (isRejection(naming) || naming.name === "") return parts.names.change(body);
  const key = latin1(naming.key);
  if (parts.level.inForce >= SINCE.namelessJointWriter && key === JOINT_WRITER) {
    return administrationRefused("REFUSED", "this id stands for the parties' joint writes, and cannot have a name");
  }
  const removal = removalFor(parts, naming.name);
  const isStale = bars(removal, key, number);
  if (removal && isGone(parts, removal.party)) {
    // A party that replaces itself names its new seat in a later step of the same proposal.
    const isOwnStep = number > removal.number && number <= removal.number + PROPOSAL_STEPS_MAX;
    const givesSeat = !isOwnStep && seatsOf(parts.view()).some((seat) => latin1(seat) === key);
    if (isStale ? givesSeat : parts.grants.isListed(key)) return PARTY_GONE;
  }
  const result = parts.names.change(body);
  if (result.type === "executed" && isStale) revokeClient(parts, naming.key);
  return result;
}

function revokeClient(parts: AccessParts, id: Uint8Array): AdministrationResult {
  const { result, client } = parts.grants.revoke(id);
  if (client !== null) parts.revoked(client);
  return result;
}

function removalFor({ record }: AccessParts, name: string | null): Removal | undefined {
  return name === null ? undefined : record.removalOf(partyOf(name));
}
