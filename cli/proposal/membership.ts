/** A membership change without a proposal: shows the plan, asks, waits until the replica is ready, and signs. */

import { explainRefusal } from "../../client/admin/administration.ts";
import { type Plan, planOf } from "../../client/governance/plan.ts";
import type { Finding } from "../../client/governance/review.ts";
import { changeOf, type MembershipChange, stepsOf } from "../../client/governance/steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { reachedMembers } from "../../protocol/membership/address-list.ts";
import type { Change } from "../../protocol/membership/reconfiguration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { type Format, writeErr, writeOut } from "../terminal/io.ts";
import { orderSteps } from "../view/administrators.ts";
import { writeStatementFile } from "../view/order-file.ts";
import { planText, viewText } from "../view/text.ts";
import { requireConsent, requireConsentAfterSigner, requireConsentToOrder } from "./consent.ts";
import { awaitReady, type Signing } from "./signing.ts";
import { warningsText } from "./text.ts";
import { readUsageWarnings } from "./usage.ts";
import { contextIfTold, NO_CONTEXT } from "./voiding.ts";

const TWO_ROUNDS =
  "note: the new replica must fetch the state first, and this file only permits that. Once it is signed, run this command again.\n" +
  "note: at level 6 and above, --propose needs only one round of signatures\n";

export async function changeMembership(signing: Signing, wanted: (view: View) => MembershipChange): Promise<void> {
  const { invocation, options, administration } = signing;
  const { io, format } = invocation;
  const { signOnly, adminKey } = options;
  const current = (): Change => changeOf(wanted(administration.view), administration.view);
  const planned = (): Plan => planOf(nodeCrypto, administration.view, current(), reachedMembers(administration.known));
  let plan = planned();
  const readWarnings = async (): Promise<Finding[]> => [
    ...(await signing.absence(current())),
    ...(await usageWarnings(signing, wanted(administration.view))),
  ];
  let warnings = await readWarnings();
  const text = (): string => planText(plan) + warningsText(warnings);
  if (options.dryRun) return await writeOut(io, format === "json" ? planJson(plan, false, warnings) : text());
  const confirm = async (): Promise<void> => {
    if (administration.view.id !== plan.view) {
      plan = planned();
      warnings = await readWarnings();
    }
    writeErr(io, text());
    await requireConsent(invocation, options, { warnings, summary: () => [plan.text] });
  };
  const replan = async (): Promise<void> => {
    // Each new view needs new consent, and the view may change during the prompt.
    while (administration.view.id !== plan.view) await confirm();
  };
  const names = signOnly === undefined ? await nameSteps(signing, wanted(administration.view)) : [];
  await confirm();
  const change = current();
  const canInvite = (adminKey?.length ?? 1) >= administration.view.administratorThreshold;
  if (signOnly !== undefined && "member" in change && !canInvite && !(await isReady(signing, change, replan))) {
    writeErr(io, TWO_ROUNDS);
    const invitation = await administration.sign(encodeStep("invite", change.member));
    return await writeStatementFile(invocation, signOnly, administration.view, invitation);
  }
  if (names.length > 0 && !administration.hasSigner) await orderSteps(invocation, adminKey, names);
  const ready = await awaitReady(signing, change, { replan, later: names.length + 1 });
  await requireConsentToOrder(signing, ready);
  await replan();
  // Unless the change carries a READY, rebuild it, because its defaults depend on the current view.
  const step = administration.stepOf("ready" in ready ? ready : current());
  const signedNames = await administration.signAll(administration.hasSigner ? names : [], 1);
  const signed = await administration.sign(step);
  if (signOnly !== undefined) return await writeStatementFile(invocation, signOnly, administration.view, signed);
  await requireConsentAfterSigner(signing, step);
  for (const name of signedNames)
    await administration.order(name).catch((error: unknown) => Promise.reject(explainRefusal(name, error)));
  const next = await administration.order(signed);
  await writeOut(io, format === "json" ? planJson(plan, true, warnings) : appliedText(next, format));
}

/** The administrators decide which parties exist, and so whose quota data counts towards. */
async function usageWarnings(
  { invocation, options, administration }: Signing,
  change: MembershipChange,
): Promise<Finding[]> {
  if (change.type !== "administrators" || options.signOnly !== undefined) return [];
  const steps = stepsOf(nodeCrypto, change, { ...NO_CONTEXT, view: administration.view });
  return await readUsageWarnings(invocation, options, steps);
}

/** The steps that name the new keys; a rotated key keeps its name. They run first, so that nothing changes if the level lacks names. */
async function nameSteps({ invocation, options, administration }: Signing, change: MembershipChange): Promise<Step[]> {
  const context = change.type === "rotateKey" ? await contextIfTold(invocation, options) : null;
  const steps = stepsOf(nodeCrypto, change, {
    ...NO_CONTEXT,
    view: administration.view,
    names: context?.names ?? new Map(),
  });
  return steps.filter(({ type }) => type === "name");
}

/** Whether the joining replica is ready now. Does not wait. */
async function isReady(signing: Signing, change: Change, replan: () => Promise<void>): Promise<boolean> {
  try {
    await awaitReady(signing, change, { replan, invitation: null, waitMs: 0 });
    return true;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "TIMEOUT") return false;
    throw error;
  }
}

function appliedText(view: View, format: Format): string {
  if (format === "table") return viewText(view, null);
  return `view ${view.id}: n=${view.n} f=${view.f} quorum=${view.quorum}\n`;
}

function planJson({ text, view, before, after }: Plan, done: boolean, warnings: readonly Finding[]): string {
  const sizes = { before: { view, ...before }, after: { view: view + 1, ...after } };
  return `${JSON.stringify({ change: text, applied: done, ...sizes, ...(warnings.length > 0 ? { warnings } : {}) })}\n`;
}
