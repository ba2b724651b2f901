/**
 * Applies a multi-step change without a proposal, because enough administrator keys are available. The signatures then cover a joining
 * replica's READY, which older clients need to verify the new view.
 */

import { requireAdministrators } from "../../client/admin/statements.ts";
import type { Governance } from "../../client/governance/governance.ts";
import { effectLines, type Review, requireApprovable, stepLines } from "../../client/governance/review.ts";
import type { ProposedChange } from "../../client/governance/steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import { writeErr, writeOut, writeReport } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import { governed, type Invocation, reading } from "./connection.ts";
import { requireConsent, requireConsentToOrder } from "./consent.ts";
import type { ProposeOptions } from "./options.ts";
import { awaitReady, type Signing, withSigning } from "./signing.ts";
import { presentAccess, summaryOf } from "./summary.ts";
import { linesText, ownCommand, printReview } from "./text.ts";
import { reviewOfSteps } from "./voiding.ts";

export async function reviewAndApply(
  invocation: Invocation,
  options: ProposeOptions,
  change: ProposedChange,
): Promise<void> {
  const { io, cluster, format } = invocation;
  const administrators = await administratorsOf(cluster, options.adminKey);
  const { steps, review } = await governed(invocation, administrators[0], (governance) => {
    if (!options.dryRun) requireAdministrators(governance.view, administrators);
    return planned(governance, change);
  });
  const { warnings } = review;
  const json = { steps: review.steps, effects: review.effects, ...(warnings.length > 0 ? { warnings } : {}) };
  const text = linesText([...effectLines(review), ...stepLines(review)]);
  if (options.dryRun) return await printReview(invocation, text, { applied: false, ...json });
  writeReport(io, "stderr", text);
  requireApprovable(review, options);
  await requireConsent(invocation, options, {
    warnings,
    summary: () => summaryOf(review, () => reading(invocation, options, presentAccess)),
    asks: change.type !== "name" && (Boolean(io.stdin.isTTY) || steps[0]?.type !== "apply"),
  });
  await withSigning(invocation, options, async (signing) => {
    for (const [index, step] of steps.entries()) {
      await applyStep(signing, step).catch((error: unknown) => {
        if (index > 1) writeErr(io, `kv: the steps before step ${index + 1} were applied\n`);
        throw error;
      });
    }
  });
  await writeOut(
    io,
    format === "json"
      ? `${JSON.stringify({ applied: true, ...json })}\n`
      : `the change was applied; see: ${ownCommand(invocation, "proposal log")}\n`,
  );
}

async function planned(governance: Governance, change: ProposedChange): Promise<{ steps: Step[]; review: Review }> {
  const { steps, context } = await governance.plan(change);
  return { steps, review: await reviewOfSteps(steps, context) };
}

async function applyStep(signing: Signing, step: Step): Promise<void> {
  const { administration } = signing;
  if (step.type === "invite") return;
  if (step.type !== "reconfigure") return void (await administration.order(administration.sign(step)));
  const { expected, change } = decodeReconfiguration(step.body);
  const replan = async (): Promise<void> => {
    if (administration.view.digest === expected) return;
    const message = "another membership change was applied first; check kv view show, and try again";
    throw new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
  };
  await replan();
  const ready = await awaitReady(signing, change, { replan });
  await requireConsentToOrder(signing, ready);
  await administration.order(administration.signChange(ready));
}
