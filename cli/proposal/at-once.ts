/**
 * Makes a change of several steps without a proposal, because enough administrators' keys are at hand. They sign the
 * READY of a joining replica too, so clients of every release can follow.
 */

import { askerOf } from "../../client/admin/admin-port.ts";
import type { Network } from "../../client/admin/network.ts";
import { requireAdministrators } from "../../client/admin/statements.ts";
import type { ViewAdministration } from "../../client/admin/view-administration.ts";
import type { Governance } from "../../client/governance/governance.ts";
import { type Review, requireApprovable, stepLines } from "../../client/governance/review.ts";
import { type ProposedChange, stepsOf } from "../../client/governance/steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import { networkOf } from "../cluster/session.ts";
import { ask } from "../terminal/ask.ts";
import { writeErr, writeOut, writeReport } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import { administrationOf, type Intent, readyFor } from "../view/change.ts";
import { governed, type Invocation, reading } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";
import { presentAccess, summaryOf } from "./summary.ts";
import { linesText, ownCommand, printReview } from "./text.ts";
import { reviewOfSteps } from "./voiding.ts";
import { proposed } from "./voting.ts";

export function madeOrProposed(invocation: Invocation, options: ProposeOptions, change: ProposedChange): Promise<void> {
  return options.propose ? proposed(invocation, options, () => change) : madeAtOnce(invocation, options, change);
}

async function madeAtOnce(invocation: Invocation, options: ProposeOptions, change: ProposedChange): Promise<void> {
  const { io, globals, cluster, format } = invocation;
  const administrators = await administratorsOf(cluster, options.adminKey);
  const { steps, review } = await governed(invocation, administrators[0], (governance) => {
    if (!options.dryRun) requireAdministrators(governance.view, administrators);
    return planned(governance, change);
  });
  const text = linesText(stepLines(review));
  if (options.dryRun) return await printReview(invocation, text, { applied: false, steps: review.steps });
  writeReport(io, "stderr", text);
  requireApprovable(review, options);
  if (!options.yes && change.type !== "name")
    await ask(io, await summaryOf(review, () => reading(invocation, options, presentAccess)));
  const network = await networkOf(io, askerOf(cluster.file.clusterId, administrators[0]));
  const administration = await administrationOf({ globals, cluster, network, options, administrators, partial: false });
  try {
    for (const [index, step] of steps.entries()) {
      await make(step, { invocation, administration, network, options }).catch((error: unknown) => {
        if (index > 1) writeErr(io, `kv: the steps before step ${index + 1} are done\n`);
        throw error;
      });
    }
  } finally {
    await administration.close();
  }
  await writeOut(
    io,
    format === "json"
      ? `${JSON.stringify({ applied: true, steps: review.steps })}\n`
      : `the change is made; see: ${ownCommand(invocation, "proposal log")}\n`,
  );
}

async function planned(governance: Governance, change: ProposedChange): Promise<{ steps: Step[]; review: Review }> {
  const [context, clients] = await Promise.all([governance.reviewContext(), governance.clients()]);
  const steps = stepsOf(nodeCrypto, change, { ...context, view: context.chain.newest, clients });
  return { steps, review: await reviewOfSteps(steps, context) };
}

async function make(
  step: Step,
  by: { invocation: Invocation; administration: ViewAdministration; network: Network; options: ProposeOptions },
): Promise<void> {
  const { invocation, administration, network, options } = by;
  if (step.type === "invite") return;
  if (step.type !== "reconfigure") return await administration.order(administration.signedStep(step));
  const { expected, change } = decodeReconfiguration(step.body);
  const replan = async (): Promise<void> => {
    if (administration.view.digest === expected) return;
    const message = "another change of the view came first; look at kv view show, and try again";
    throw new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
  };
  await replan();
  if (!("member" in change)) return void (await administration.reconfigure(change, 0));
  const intent: Intent = { change: (_, ready) => ({ ...change, ready }), joins: () => change.member, invited: true };
  const ready = await readyFor(invocation.io, { administration, network, intent, waitMs: options.wait, replan });
  await administration.reconfigure({ ...change, ready }, ready?.instance ?? 0);
}
