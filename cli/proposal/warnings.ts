/** Reads what a change without a proposal does to the cluster's pending proposals, quotas and history. */

import type { SurveyedContext } from "../../admin/ballots/survey.ts";
import { nextNumber } from "../../admin/members/statements.ts";
import { STILL_COMPLETABLE } from "../../admin/review/finding.ts";
import { type Finding, type Review, type ReviewContext, reviewOf } from "../../admin/review/review.ts";
import { knownView } from "../../client/files/known-cluster.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL } from "../../protocol/base/levels.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { writeErr } from "../terminal/io.ts";
import { type Command, reading } from "./connection.ts";
import { warningsText } from "./text.ts";

const OF_RIVALS = ["VOIDS", "SAME_CHANGE", "UNDONE_BY", "COMPLETES", STILL_COMPLETABLE];

/** The context for steps that are built offline. Steps for the founding level are valid at every level. */
export const NO_CONTEXT = { level: FOUNDING_LEVEL, names: new Map(), clients: { open: false, clients: [] } };

/**
 * The context for a review; null if the cluster cannot provide it, as with older releases. The change itself reports
 * real errors.
 */
export async function contextIfTold(command: Command, steps?: readonly Step[]): Promise<SurveyedContext | null> {
  try {
    return await reading(command, command.options, (governance) => governance.reviewContext(steps && { steps }));
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === "QUORUM_UNAVAILABLE")
      writeErr(command.io, "warning: too few replicas reported the names and the pending proposals\n");
    return null;
  }
}

/**
 * Reviews steps that are signed without a proposal. They stay compatible with older clients, so that check is skipped.
 */
export function reviewOfSteps(
  steps: readonly Step[],
  context: ReviewContext,
  times = { number: nextNumber(context.nowMs), notAfterMs: Math.ceil(context.nowMs) },
): Review {
  return reviewOf({ ...times, note: "", dropsOldClients: false, steps }, { ...context, chartered: true });
}

/**
 * Warns if the change affects pending proposals. With a threshold of 1 there are none, so the cluster is not contacted.
 */
export async function warnOfVoiding(command: Command, stepsIn: (view: View) => readonly Step[]): Promise<void> {
  const { signOnly, adminKey } = command.options;
  const { administratorThreshold: threshold } = await knownView(command.cluster);
  if (signOnly !== undefined || threshold === 1 || (adminKey?.length ?? 1) < threshold) return;
  const context = await contextIfTold(command);
  const warnings = context ? reviewOfSteps(stepsIn(context.chain.newest), context).warnings : [];
  writeErr(command.io, warningsText(warnings.filter(({ code }) => OF_RIVALS.includes(code))));
}

/** Whether the steps put a party above its quota, or shorten the history. */
export async function readUsageWarnings(command: Command, steps: readonly Step[]): Promise<Finding[]> {
  try {
    return await reading(command, command.options, (governance) => governance.usageWarnings(steps));
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code === "ABORTED") throw error;
    const text = `if there are quotas, this may cut the history of all parties to 5 minutes; the usage could not be read: ${error.message}`;
    return [{ code: "USAGE_UNKNOWN", text }];
  }
}
