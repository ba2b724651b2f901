/** Four named parties with a threshold of three, and helpers that build and review proposals, also dishonest ones. */
import { type Review, type ReviewContext, reviewOf } from "../../../admin/review/review.ts";
import type { StepContext } from "../../../admin/review/standard-steps.ts";
import { type ProposedChange, stepsOf } from "../../../admin/route/steps.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { signPartyFile } from "../../../protocol/governance/party-file.ts";
import type { Proposal, Step } from "../../../protocol/governance/proposal.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import { addressOf, crypto, Reconfigured } from "../protocol/view-fixture.ts";

export const DAY_MS = 24 * 60 * 60_000;
export const NOW_MS = 1_800_000_000_000;
export const world = new Reconfigured({ administrators: 4, threshold: 3 });
export const view = world.genesis;
export const administrators = world.administrators.map(({ signKey }) => signKey);
export const names = new Map(
  ["alice", "bob", "carol", "dave"].flatMap((name, at) =>
    [view.members[at]?.signKey, administrators[at]].map((key) => [hex(key as Uint8Array), name] as const),
  ),
);

export function steps(change: ProposedChange, context: Partial<StepContext> = {}): Step[] {
  return stepsOf(crypto, change, {
    view,
    level: LEVEL_NEWEST,
    names,
    isOpen: false,
    ...context,
  });
}

export function proposalOf(list: readonly Step[], fields: Partial<Proposal> = {}): Proposal {
  return {
    number: NOW_MS * 1_000,
    notAfterMs: NOW_MS + DAY_MS,
    note: "",
    dropsOldClients: false,
    steps: list,
    ...fields,
  };
}

export function reviewed(what: Proposal | readonly Step[], context: Partial<ReviewContext> = {}): Review {
  const known = { crypto, chain: ViewChain.of(view), names, nowMs: NOW_MS, level: LEVEL_NEWEST };
  return reviewOf("steps" in what ? what : proposalOf(what), { ...known, pending: [], ...context });
}

export function joiningParty(name: string, replica = 4, cluster = view.cluster) {
  const identities = { replica: newIdentity(crypto), admin: newIdentity(crypto), client: newIdentity(crypto) };
  const join = { clusterId: hex(cluster), replica };
  const file = signPartyFile(
    crypto,
    { name, level: LEVEL_NEWEST, address: addressOf(replica % 100), join },
    identities,
  );
  return { file, identities };
}
