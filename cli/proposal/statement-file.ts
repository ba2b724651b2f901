/** `kv sign` for a statement of `--sign-only`. The signer sees what an approver of a proposal sees. */

import { descriptionLines } from "../../client/governance/describe.ts";
import { isStandard } from "../../client/governance/finding.ts";
import { effectLines, type Review, requireApprovable, validityText } from "../../client/governance/review.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import { awaitsReady, decodeInvitation, decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import type { SignedStatement } from "../../protocol/ordering/administration.ts";
import { refuseOwnRevocation } from "../signers/connecting.ts";
import { writeOut, writeReport, writeVerbatim } from "../terminal/io.ts";
import { levelsOf, requireEverybody } from "../view/levels.ts";
import { outdated, signatureProgressText, writeOrderFile } from "../view/order-file.ts";
import { type Invocation, reading } from "./connection.ts";
import { requireConsent, requireConsentToStop } from "./consent.ts";
import type { ProposeOptions } from "./options.ts";
import { awaitReady, type Signing, withSigning } from "./signing.ts";
import { presentAccess, summaryOf } from "./summary.ts";
import { linesText, printReview, warningsText } from "./text.ts";
import { contextIfTold, reviewOfSteps } from "./voiding.ts";

export async function signStatementFile(
  invocation: Invocation,
  { path, statement }: { readonly path: string; readonly statement: SignedStatement },
  options: ProposeOptions,
): Promise<void> {
  const { io, globals, format } = invocation;
  await withSigning(invocation, { ...options, signOnly: path }, async (signing) => {
    const { administration, network, client } = signing;
    const { view, known } = administration;
    const review = await reviewed(signing, statement, path);
    const { number, notAfterMs, steps, effects, warnings, risks, raisesLevelTo: level } = review;
    const lines = [...steps.flatMap(descriptionLines), validityText(review), ...effectLines(review)];
    const text =
      linesText(lines) + warningsText(warnings) + linesText(risks.map((risk) => `needs --force: ${risk.text}`));
    const json = { done: false, number, notAfterMs, change: steps[0], effects, warnings, risks };
    if (options.dryRun) return await printReview(invocation, text, json);
    writeReport(io, "stderr", text);
    requireApprovable(review, options);
    if (client && view.administratorThreshold <= (options.adminKey?.length ?? 1))
      refuseOwnRevocation(client, [statement]);
    if (level !== null) {
      const reached = reachedView(known);
      requireEverybody(reached, await levelsOf(network, reached, globals.timeout), {
        level,
        without: options.without ?? [],
      });
    }
    const summary = (): Promise<string[]> => summaryOf(review, () => reading(invocation, options, presentAccess));
    await requireConsent(invocation, options, { warnings, summary });
    const signed = await administration.countersigned(statement);
    writeOrderFile(io, path, view.cluster, { type: "statement", signed });
    if (signed.signatures.length < view.administratorThreshold) {
      return await writeVerbatim(io, signatureProgressText(path, view, { ...signed, io, globals }));
    }
    if (signed.type === "reconfigure")
      await requireConsentToStop(invocation, options, await signing.absence(decodeReconfiguration(signed.body).change));
    if (signed.type !== "invite") await administration.order(signed);
    const said = signed.type === "invite" ? await invite(signing, signed) : "done";
    await writeOut(io, `${format === "json" ? JSON.stringify({ done: true }) : said}\n`);
  });
}

/**
 * Reviews a statement before it is signed. Unlike in a proposal, an invitation may appear without its membership change. The risks
 * of a standard statement are only warnings, because scripts call `kv sign` without `--force`. @throws QuorateError REFUSED
 */
async function reviewed(
  { invocation, administration, options, absence }: Signing,
  statement: SignedStatement,
  path: string,
): Promise<Review> {
  const { chain } = administration.known;
  const unknown = {
    crypto: nodeCrypto,
    names: new Map(),
    namesUnread: true,
    nowMs: Date.now(),
    level: null,
    pending: [],
    pendingUnread: true,
    chartered: true,
  };
  const told = await contextIfTold(invocation, options, [statement]);
  // Absent members are checked below, which also works with releases that give no context.
  const context = { ...(told ?? unknown), chain, absence: [] };
  const { number, notAfterMs } = statement;
  const found = await reviewOfSteps([statement], context, { number, notAfterMs });
  const review = {
    ...found,
    refusals: found.refusals.filter(({ code }) => code !== "INVITATION"),
    ...(isStandard(found) && { risks: [], warnings: [...found.warnings, ...found.risks] }),
  };
  requireApprovable(review, { force: true });
  if (statement.type === "move") return { ...review, warnings: [...review.warnings, ...(await absence("move"))] };
  if (statement.type !== "reconfigure") return review;
  const { expected, change } = decodeReconfiguration(statement.body);
  if (expected !== chain.newest.digest) throw outdated(path);
  if (!awaitsReady(change)) return { ...review, warnings: [...review.warnings, ...(await absence(change))] };
  const message = `${path} contains a step of a proposal, which cannot be signed alone; ask for the proposal`;
  throw new QuorateError("REFUSED", message, { reason: "FORM" });
}

/** Members forget an invitation when they restart, so it is repeated until the replica has the state. */
async function invite(signing: Signing, signed: SignedStatement): Promise<string> {
  const { member } = decodeInvitation(signed.body);
  await awaitReady(signing, { type: "add", member, ready: null }, { invitation: signed });
  return `replica ${member.id} has fetched the state; now run kv view add or kv view replace with --sign-only again, and circulate that file`;
}
