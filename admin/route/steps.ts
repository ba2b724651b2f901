/** Turns the arguments of a change into the steps of a proposal (protocol section 11). */

import { grantBody } from "../../client/base/grant-arguments.ts";
import type { HistoryLimits, Key } from "../../client/base/kv-types.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { firstIssue } from "../../protocol/base/json-schemas.ts";
import { CLIENTS_MAX, HISTORY_LIMITS } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf } from "../../protocol/crypto/identity.ts";
import {
  joiningMember,
  type PartyFile,
  partyFileSchema,
  partyGrant,
  verifyParty,
} from "../../protocol/governance/party-file.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import type { Address, Change } from "../../protocol/membership/reconfiguration.ts";
import { moveFault } from "../../protocol/ordering/move.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import {
  type Joiner,
  type KeyName,
  partySteps,
  type SeveralSteps,
  type StepContext,
  standardSteps,
} from "../review/standard-steps.ts";
import { type JointChange, jointStep } from "./joint-steps.ts";

/** A party that joins. */
export interface JoiningParty {
  /** The file written by `kv party init --join`. Its signatures are verified. */
  readonly file: PartyFile;
  /**
   * The party's client may read everything, and write under `NAME/` (`own`, the default) or everywhere (`all`). `none`
   * grants no rights.
   */
  readonly clients?: "own" | "all" | "none" | undefined;
}

/** The rights of a client. An empty prefix matches every key. */
export interface GrantedRights {
  /** The client's 64 bytes of public keys, as `kv id` prints them. */
  readonly keys: Uint8Array;
  /** The prefixes that the client may read. By default none. */
  readonly read?: readonly Key[] | undefined;
  /** The prefixes that the client may write. By default none. */
  readonly write?: readonly Key[] | undefined;
  /** When the rights expire, in milliseconds since 1970 in the cluster's time. By default never. */
  readonly expiresMs?: number | undefined;
}

/**
 * What a proposal changes. When parties change, `threshold` defaults to the new quorum if it equalled the old quorum,
 * and is otherwise unchanged. `successor` is the party that gets the keys of the one that leaves. `revoke` also revokes
 * the clients in `others`, and a `grant` without a name also makes the grants in `others`. Unless a name is given, a
 * replica that replaces another keeps its name.
 */
export type ProposedChange =
  | JointChange
  | ({
      readonly type: "grant";
      readonly name?: string | undefined;
      readonly others?: readonly GrantedRights[] | undefined;
    } & GrantedRights)
  | { readonly type: "revoke"; readonly id: string; readonly others?: readonly string[] | undefined }
  | { readonly type: "limitClients"; readonly maxClients: number }
  | { readonly type: "limitHistory"; readonly limits: HistoryLimits }
  | { readonly type: "moveLeader"; readonly replica: ReplicaId }
  | { readonly type: "upgrade"; readonly to?: number | undefined }
  | { readonly type: "name"; readonly names: readonly KeyName[] }
  | { readonly type: "add"; readonly member: Member; readonly name?: string | undefined }
  | { readonly type: "replace"; readonly id: ReplicaId; readonly member: Member; readonly name?: string | undefined }
  | { readonly type: "remove"; readonly id: ReplicaId }
  | { readonly type: "setF"; readonly f: number }
  | { readonly type: "setAddress"; readonly id: ReplicaId; readonly address: Address }
  | { readonly type: "rotateKey"; readonly id: ReplicaId; readonly signKey: Uint8Array; readonly boxKey: Uint8Array }
  | {
      readonly type: "administrators";
      readonly keys: readonly Uint8Array[];
      readonly threshold?: number | undefined;
      readonly names?: readonly KeyName[] | undefined;
    }
  | { readonly type: "addParty"; readonly party: JoiningParty; readonly threshold?: number | undefined }
  | {
      readonly type: "replaceParty";
      readonly name: string;
      readonly party: JoiningParty;
      readonly threshold?: number | undefined;
      readonly successor?: string | undefined;
    }
  | {
      readonly type: "removeParty";
      readonly name: string;
      readonly threshold?: number | undefined;
      readonly successor?: string | undefined;
    };

export type MembershipChange = Extract<ProposedChange, { readonly type: Change["type"] }>;

/** @throws QuorateError INVALID_ARGUMENT; REFUSED if the cluster would refuse a membership change */
export function stepsOf(crypto: Crypto, change: ProposedChange, context: StepContext): Step[] {
  switch (change.type) {
    case "grant":
      return standardSteps(crypto, grantsOf(change), context);
    case "write":
    case "compact":
    case "rule":
    case "quota":
    case "successor":
      return [jointStep(change, context.present, context.level)];
    case "limitClients":
      return [limitStep(change.maxClients)];
    case "limitHistory":
      return [historyStep(change.limits)];
    case "moveLeader":
      return [moveStep(change.replica, context.view)];
    case "addParty":
      return partySteps(crypto, context, { ...change, leaves: null, joins: joinerOf(crypto, context, change.party) });
    case "replaceParty":
      return partySteps(crypto, context, {
        ...change,
        leaves: change.name,
        joins: joinerOf(crypto, context, change.party),
      });
    case "removeParty":
      return partySteps(crypto, context, { ...change, leaves: change.name, joins: null });
    case "replace":
      return standardSteps(crypto, { ...change, name: change.name ?? inheritedName(context, change) }, context);
    default:
      return standardSteps(crypto, change, context);
  }
}

/** @throws QuorateError INVALID_ARGUMENT */
function grantsOf({ name, others = [], ...first }: Extract<ProposedChange, { type: "grant" }>): SeveralSteps {
  if (others.length === 0) return { type: "grant", body: grantBody(first), name };
  if (name !== undefined) throw new QuorateError("INVALID_ARGUMENT", "a grant with others cannot give a name");
  return { type: "grants", bodies: [first, ...others].map((each) => grantBody(each)) };
}

/**
 * A replacement that has no name yet gets that of the old replica. Otherwise its party would lose the seat, and
 * removing the party would leave the replica in the view.
 */
function inheritedName({ view, names }: StepContext, change: { id: ReplicaId; member: Member }): string | undefined {
  const former = memberOf(view, change.id);
  return former && !names.has(hex(change.member.signKey)) ? names.get(hex(former.signKey)) : undefined;
}

/** @throws QuorateError CONFIG_INVALID */
function joinerOf(crypto: Crypto, context: StepContext, { file, clients }: JoiningParty): Joiner {
  const parsed = partyFileSchema.safeParse(file);
  if (!parsed.success) throw new QuorateError("CONFIG_INVALID", `the party file: ${firstIssue(parsed.error)}`);
  const party = verifyParty(crypto, parsed.data, "the party file");
  return {
    name: party.name,
    member: () => joiningMember(party, context.view),
    administrator: party.admin.signKey,
    client: clientIdOf(crypto, party.client),
    grant: context.isOpen || clients === "none" ? null : partyGrant(party, clients),
  };
}

/** @throws QuorateError INVALID_ARGUMENT, REFUSED */
function moveStep(replica: number, view: View): Step {
  if (!Number.isInteger(replica) || replica < 0 || replica >= 2 ** 32)
    throw new QuorateError("INVALID_ARGUMENT", `${replica} is not a replica id; kv status lists them`);
  const fault = moveFault(view, replica);
  if (fault !== null) throw new QuorateError("REFUSED", fault);
  return encodeStep("move", replica);
}

export function limitStep(maxClients: number): Step {
  if (!Number.isInteger(maxClients) || maxClients < 1 || maxClients > CLIENTS_MAX) {
    throw new QuorateError("INVALID_ARGUMENT", `the client limit must be from 1 to ${CLIENTS_MAX}`);
  }
  return encodeStep("limit", maxClients);
}

/** @throws QuorateError INVALID_ARGUMENT */
export function historyStep({ seconds, changes, bytes }: HistoryLimits): Step {
  const limits = { seconds, changes, bytes };
  for (const [name, { min, max }] of Object.entries(HISTORY_LIMITS)) {
    const limit = limits[name as keyof HistoryLimits];
    if (Number.isInteger(limit) && limit >= min && limit <= max) continue;
    throw new QuorateError("INVALID_ARGUMENT", `${name} must be an integer from ${min} to ${max}, not ${limit}`);
  }
  return encodeStep("history", limits);
}
