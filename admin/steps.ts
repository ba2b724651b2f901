/** Turns the arguments of a change into the steps of a proposal (protocol section 11). */

import type { HistoryLimits } from "../client/base/kv-types.ts";
import { QuorateError } from "../protocol/base/errors.ts";
import type { Crypto } from "../protocol/crypto/contract.ts";
import { clientIdOf } from "../protocol/crypto/identity.ts";
import {
  joiningMember,
  type PartyFile,
  partyFileSchema,
  partyGrant,
  verifyParty,
} from "../protocol/governance/party-file.ts";
import type { Step } from "../protocol/governance/proposal.ts";
import { firstIssue } from "../protocol/membership/cluster.ts";
import type { Address, Change } from "../protocol/membership/reconfiguration.ts";
import type { Member, ReplicaId } from "../protocol/ordering/view.ts";
import { type GrantOptions, grantStep, historyStep, limitStep, moveStep } from "./administration.ts";
import { type JointChange, jointStep } from "./joint-steps.ts";
import { type Joiner, type KeyName, partySteps, type StepContext, standardSteps } from "./review/standard-steps.ts";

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

/**
 * What a proposal changes. `name` and `moveLeader` need level 6. When parties change, `threshold` defaults to the new
 * quorum if it equalled the old quorum, and is otherwise unchanged. `successor` is the party that gets the keys of the
 * one that leaves (level 8). `revoke` also revokes the clients in `others`.
 */
export type ProposedChange =
  | JointChange
  | ({ readonly type: "grant"; readonly name?: string | undefined } & Pick<
      GrantOptions,
      "keys" | "read" | "write" | "expiresMs"
    >)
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
      return standardSteps(crypto, { type: "grant", body: grantStep(change).body, name: change.name }, context);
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
      return [moveStep(change.replica)];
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
    default:
      return standardSteps(crypto, change, context);
  }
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
    grant: context.clients.open || clients === "none" ? null : partyGrant(party, clients),
  };
}
