/** Withdraws proposals of the route's own keys (protocol section 11, "Withdrawals"). */

import type { WaitOptions } from "../../client/base/cancelling.ts";
import { hex, sameBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { castWithdrawal } from "../../protocol/governance/ballot.ts";
import type { ProposalInfo } from "../ballots/proposal-info.ts";
import type { Survey } from "../ballots/survey.ts";
import { isProposedBy, type Tally } from "../ballots/tally.ts";
import { type AdministratorKey, signWith } from "../signers/signer.ts";
import { findProposal } from "./ballot-route.ts";
import { closed } from "./finish.ts";
import type { Route } from "./route.ts";

/** The route's key that has made the proposal. */
export function proposingKey({ voters }: Route, tally: Tally): AdministratorKey | undefined {
  return voters.find(({ signKey }) => isProposedBy(tally, signKey));
}

/** A void proposal counts, because deleting a key can make it pending again. */
export function isWithdrawable(route: Route, survey: Survey, tally: Tally): boolean {
  return survey.stateOf(tally).state !== "done" && tally.proposal.notAfterMs > route.session.clusterMs;
}

/** An earlier withdrawal of this key is posted again, because it may not have reached a quorum. */
export async function postWithdrawal(
  route: Route,
  tally: Tally,
  key: AdministratorKey,
  wait: WaitOptions,
): Promise<void> {
  const { crypto, box } = route.parts;
  const subject = { id: tally.id, notAfterMs: tally.proposal.notAfterMs };
  const by = { cluster: route.view.cluster, nowMs: route.session.clusterMs };
  const ballot =
    tally.withdrawals.find(({ administrator }) => sameBytes(administrator, key.signKey)) ??
    (await signWith(
      crypto,
      [key],
      ([administrator]) => castWithdrawal(crypto, subject, { ...by, administrator }),
      wait,
    ));
  await box.post([ballot], wait);
}

/** @throws QuorateError LEVEL_TOO_LOW, REFUSED */
export async function withdraw(route: Route, id: string, wait: WaitOptions): Promise<ProposalInfo> {
  const { survey, tally } = await findProposal(route, id, wait);
  if (survey.level < SINCE.proposers) {
    const message = `withdrawing needs level ${SINCE.proposers}; run kv view upgrade, or ask the others to reject the proposal`;
    throw new QuorateError("LEVEL_TOO_LOW", message, { needed: SINCE.proposers });
  }
  const key = proposingKey(route, tally);
  if (!key) {
    const message = "only the key that has made a proposal can withdraw it; to object to it, use kv proposal reject";
    throw new QuorateError("REFUSED", message, { reason: "NOT_PROPOSER" });
  }
  if (!isWithdrawable(route, survey, tally)) throw closed(survey.stateOf(tally));
  await postWithdrawal(route, tally, key, wait);
  const after = await findProposal(route, hex(tally.id), wait);
  return after.survey.infoOf(after.tally);
}
