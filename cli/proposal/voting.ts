/**
 * Proposing, approving and finishing on the command line. The user sees the review before anything is signed, and each
 * of these steps checks the members' releases again before a level is raised.
 */

import { askerOf } from "../../client/admin/admin-port.ts";
import { closed } from "../../client/governance/finish.ts";
import type { Governance } from "../../client/governance/governance.ts";
import { isOpen } from "../../client/governance/progress.ts";
import type { ProposalInfo } from "../../client/governance/proposal-info.ts";
import { type Finding, type Review, requireApprovable } from "../../client/governance/review.ts";
import type { ProposedChange } from "../../client/governance/steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { networkOf } from "../cluster/session.ts";
import { refuseOwnRevocation } from "../signers/connecting.ts";
import { APPROVE } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { writeErr, writeReport } from "../terminal/io.ts";
import { waitingLines } from "../terminal/progress.ts";
import { administratorsOf } from "../view/administrators.ts";
import { levelsOf, requireEverybody } from "../view/levels.ts";
import { governed, type Invocation } from "./connection.ts";
import { requireConsent, requireConsentToStop } from "./consent.ts";
import type { ProposeOptions } from "./options.ts";
import { presentAccess, summaryOf } from "./summary.ts";
import { ownCommand, printReview, printStanding, reviewText, shortId } from "./text.ts";

export interface Voting {
  readonly invocation: Invocation;
  readonly governance: Governance;
  readonly identity: Identity;
  readonly options: ProposeOptions;
}

/** Aborts a `--dry-run` proposal before it is signed. */
class OnlyShown extends Error {}

/** Without a terminal, confirmation is needed only for a serious change that takes effect at once. */
export async function propose(
  invocation: Invocation,
  options: ProposeOptions,
  changeIn: (view: View) => ProposedChange | Promise<ProposedChange>,
): Promise<void> {
  const { io } = invocation;
  const keys = await administratorsOf(invocation, options.adminKey);
  await governed(invocation, keys, async (governance, identity) => {
    const voting = { invocation, governance, identity, options };
    const decides = (): boolean => governance.view.administratorThreshold <= keys.length;
    const confirm = async (review: Review): Promise<void> => {
      await requireReleases(voting, review);
      if (options.dryRun) {
        await printReview(invocation, reviewText(review), { review });
        throw new OnlyShown();
      }
      writeReport(io, "stderr", reviewText(review));
      const grave = review.steps.some(({ type }) => ["reconfigure", "upgrade", "encryption"].includes(type));
      await requireConsent(invocation, options, {
        warnings: review.warnings,
        summary: () => summaryOf(review, () => presentAccess(governance)),
        asks: Boolean(io.stdin.isTTY) || (decides() && grave),
        question: "propose and approve this?",
      });
    };
    const { note, validFor: validMs, dropOldClients, force } = options;
    const change = await changeIn(governance.view);
    if (decides() && !options.dryRun && !keys.includes(identity)) {
      const { steps, context } = await governance.plan(change);
      refuseOwnRevocation(identity, steps, context.names);
    }
    try {
      const info = await governance.propose(change, { note, validMs, dropOldClients, force, confirm, finish: false });
      await finishIfApproved(voting, info);
    } catch (error) {
      if (!(error instanceof OnlyShown)) throw error;
    }
  });
}

export async function approveProposal(invocation: Invocation, id: string, options: ProposeOptions): Promise<void> {
  const { io } = invocation;
  if (options.yes && id.length !== 64) {
    const why = "because an attacker can create two proposals whose ids start with the same digits";
    throw usageError(`--yes needs all 64 digits of the id, ${why}; kv proposal show prints them`);
  }
  const keys = await administratorsOf(invocation, options.adminKey);
  await governed(invocation, keys, async (governance, identity) => {
    const voting = { invocation, governance, identity, options };
    const found = await governance.get(id);
    if (found.state === "done") return await printStanding(invocation, found);
    if (!isOpen(found)) throw closed(found);
    writeReport(io, "stderr", reviewText(found.review));
    requireApprovable(found.review, options);
    await requireReleases(voting, found.review);
    // Prompt here, because the SDK skips its `confirm` callback if all keys have already approved.
    await requireConsent(invocation, options, {
      warnings: found.review.warnings,
      summary: () => summaryOf(found.review, () => presentAccess(governance)),
      question: APPROVE,
      otherwise: `to approve, run: ${ownCommand(invocation, `proposal approve ${found.id} --yes${options.force ? " --force" : ""}`)}`,
    });
    const info = await governance.approve(found.id, { force: options.force, finish: false });
    await finishIfApproved(voting, info);
  });
}

/** Finishes the proposal if it has reached the threshold. */
export async function finishIfApproved(voting: Voting, info: ProposalInfo): Promise<void> {
  const { approvals, needed } = info;
  if (!isOpen(info) || approvals.length < needed) return await printStanding(voting.invocation, info);
  writeErr(voting.invocation.io, `kv: ${approvals.length} of ${needed} approvals; submitting the steps\n`);
  await finishProposal(voting, info.id);
}

export async function finishProposal({ invocation, governance, options }: Voting, id: string): Promise<void> {
  const lines = waitingLines(invocation.io);
  const onProgress = ({ text, detail }: { text: string; detail: string | null }): void => lines.say(text, detail);
  const beforeViewChange = (warnings: readonly Finding[]): Promise<void> => {
    lines.erase();
    return requireConsentToStop(invocation, options, warnings);
  };
  const info = await governance
    .finish(id, { waitMs: options.wait, onProgress, beforeViewChange })
    .finally(lines.erase)
    .catch((error: unknown) => {
      if (!(error instanceof QuorateError) || error.code === "REFUSED" || error.code === "NOT_ADMINISTRATOR")
        throw error;
      const todo = `the approvals remain valid; to resume, any party can run: kv proposal finish ${shortId(id)}`;
      throw new QuorateError(error.code, `${error.message}; ${todo}`, error.detail, error);
    });
  await printStanding(invocation, info);
}

/** Rechecks the members' releases, since the proposal may be days old. @throws the errors of `requireEverybody` */
export async function requireReleases(voting: Voting, { raisesLevelTo: level }: Review): Promise<void> {
  if (level === null) return;
  const { invocation, governance, identity, options } = voting;
  const network = await networkOf(invocation.io, askerOf(invocation.cluster.file.clusterId, identity));
  const view = reachedView(governance.known);
  const levels = await levelsOf(network, view, invocation.globals.timeout);
  requireEverybody(view, levels, { level, without: options.without ?? [] });
}
