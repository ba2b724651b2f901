/** Reviews changes that are made without a proposal against the cluster's names and pending proposals. */

import { knownView } from "../../client/files/known-cluster.ts";
import type { Review, ReviewContext } from "../../client/governance/review.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL } from "../../protocol/base/levels.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { writeErr } from "../terminal/io.ts";
import { type Invocation, reading } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";

/** The context for steps that are built offline. Steps for the founding level are valid at every level. */
export const NO_CONTEXT = { level: FOUNDING_LEVEL, names: new Map(), clients: { open: false, clients: [] } };

/** The context for a review; null if the cluster cannot provide it, as with older releases. The change itself reports real errors. */
export async function contextIfTold(
  invocation: Invocation,
  options: ProposeOptions,
  steps?: readonly Step[],
): Promise<ReviewContext | null> {
  try {
    return await reading(invocation, options, (governance) => governance.reviewContext(steps && { steps }));
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === "QUORUM_UNAVAILABLE") {
      writeErr(invocation.io, "warning: too few replicas reported the names and the pending proposals\n");
    }
    return null;
  }
}

/** Reviews steps that are signed without a proposal. They stay compatible with older clients, so that check is skipped. */
export async function reviewOfSteps(
  steps: readonly Step[],
  context: ReviewContext,
  times = { number: Math.floor(context.nowMs * 1_000), notAfterMs: Math.ceil(context.nowMs) },
): Promise<Review> {
  const { reviewOf } = await import("../../client/governance/review.ts");
  return reviewOf({ ...times, note: "", dropsOldClients: false, steps }, { ...context, chartered: true });
}

/** Warns if the change affects pending proposals. With a threshold of 1 there are none, so the cluster is not contacted. */
export async function warnOfVoiding(
  invocation: Invocation,
  options: ProposeOptions,
  stepsIn: (view: View) => Promise<readonly Step[]>,
): Promise<void> {
  if (options.signOnly !== undefined) return;
  const { administratorThreshold } = await knownView(invocation.cluster);
  if (administratorThreshold === 1 || (options.adminKey?.length ?? 1) < administratorThreshold) return;
  const context = await contextIfTold(invocation, options);
  if (context === null) return;
  const { warnings } = await reviewOfSteps(await stepsIn(context.chain.newest), context);
  const voided = warnings.filter(({ code }) => ["VOIDS", "UNDONE_BY", "COMPLETES"].includes(code));
  for (const { text } of voided) writeErr(invocation.io, `warning: ${text}\n`);
}
