/**
 * Applies a multi-step change without a proposal, because enough administrator keys are available. The signatures then cover a joining
 * replica's READY, which older clients need to verify the new view.
 */

import { requireAdministrators } from "../../client/admin/statements.ts";
import { effectLines, requireApprovable, stepLines } from "../../client/governance/review.ts";
import type { ProposedChange } from "../../client/governance/steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import type { SignedStatement } from "../../protocol/ordering/administration.ts";
import { refuseOwnRevocation } from "../signers/connecting.ts";
import { writeErr, writeOut, writeReport } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import { governed, type Invocation, reading } from "./connection.ts";
import { requireConsent, requireConsentAfterSigner, requireConsentToOrder } from "./consent.ts";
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
  const { io, format } = invocation;
  const administrators = await administratorsOf(invocation, options.adminKey);
  const { steps, review } = await governed(invocation, administrators, async (governance, identity) => {
    if (!options.dryRun) requireAdministrators(governance.view, administrators);
    const { steps, context } = await governance.plan(change);
    if (!options.dryRun && !administrators.includes(identity)) refuseOwnRevocation(identity, steps, context.names);
    return { steps, review: await reviewOfSteps(steps, context) };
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
    const { administration } = signing;
    const signed: SignedStatement[] = [];
    for (const [index, step] of steps.entries()) {
      if (step.type === "invite") continue;
      try {
        // Only the first step can need a READY, so the others can be signed with it.
        const ahead = administration.hasSigner ? steps.slice(index + 1) : [];
        const complete = await completeStep(signing, step, 1 + ahead.length);
        if (signed.length === 0) signed.push(...(await administration.signAll([complete, ...ahead])));
        await requireConsentAfterSigner(signing, complete);
        await administration.order(signed.shift() as SignedStatement);
      } catch (error) {
        if (index > 1) writeErr(io, `kv: the steps before step ${index + 1} were applied\n`);
        throw error;
      }
    }
  });
  await writeOut(
    io,
    format === "json"
      ? `${JSON.stringify({ applied: true, ...json })}\n`
      : `the change was applied; see: ${ownCommand(invocation, "proposal log")}\n`,
  );
}

/** Checks a change of the view again, and adds its READY. */
async function completeStep(signing: Signing, step: Step, later: number): Promise<Step> {
  const { administration } = signing;
  if (step.type !== "reconfigure") return step;
  const { expected, change } = decodeReconfiguration(step.body);
  const replan = async (): Promise<void> => {
    if (administration.view.digest === expected) return;
    const message = "another membership change was applied first; check kv view show, and try again";
    throw new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
  };
  await replan();
  const ready = await awaitReady(signing, change, { replan, later });
  await requireConsentToOrder(signing, ready);
  return administration.stepOf(ready);
}
