/** The route of `kv sign` for a statement of `--sign-only`. The signer sees what an approver of a proposal sees. */

import { descriptionLines } from "../../admin/review/describe.ts";
import { isStandard } from "../../admin/review/finding.ts";
import { effectLines, findingLines, type Review, requireApprovable, validityText } from "../../admin/review/review.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { partyRevocationIn } from "../../protocol/governance/party-access.ts";
import { awaitsReady, decodeInvitation, decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import type { SignedStatement } from "../../protocol/ordering/administration.ts";
import { writeVerbatim } from "../terminal/io.ts";
import { outdated, signatureProgressText, writeOrderFile } from "../view/order-file.ts";
import type { Command } from "./connection.ts";
import { readAbsence, runSequence, type Shown } from "./sequence.ts";
import { awaitReady, type Signing, withSigning } from "./signing.ts";
import { printResult, screenText } from "./text.ts";
import { contextIfTold, reviewOfSteps } from "./warnings.ts";

const UNREAD = { names: new Map(), namesUnread: true, level: null, pending: [], pendingUnread: true, chartered: true };

export function signStatementFile(command: Command, path: string, statement: SignedStatement): Promise<void> {
  const { io, globals } = command;
  return withSigning(command, { partial: true }, (signing) =>
    runSequence(command, {
      contact: signing,
      review: () => reviewStatement(signing, statement, path),
      async sign() {
        const { view } = signing.connection;
        const signed = await signing.connection.countersigned(statement);
        writeOrderFile(io, path, view.cluster, { type: "statement", signed });
        if (signed.signatures.length < view.administratorThreshold)
          return { deliver: () => writeVerbatim(io, signatureProgressText(path, view, { ...signed, io, globals })) };
        const deliver = async (): Promise<void> =>
          printResult(command, { json: { done: true }, text: await send(signing, signed) });
        return { steps: [signed], deliver };
      },
    }),
  );
}

/**
 * Unlike in a proposal, an invitation may appear without its membership change. The risks of a standard statement are
 * only warnings, because scripts call `kv sign` without `--force`. @throws QuorateError REFUSED
 */
async function reviewStatement(signing: Signing, statement: SignedStatement, path: string): Promise<Shown> {
  const { command, connection } = signing;
  const { chain } = connection.known;
  const { number, notAfterMs } = statement;
  const told = (await contextIfTold(command, [statement])) ?? { ...UNREAD, crypto: nodeCrypto, nowMs: Date.now() };
  // Absent members are checked below, which also works with releases that give no context.
  const found = reviewOfSteps([statement], { ...told, chain, absence: [] }, { number, notAfterMs });
  const refusals = found.refusals.filter(({ code }) => code !== "INVITATION");
  requireApprovable({ ...found, refusals }, { force: true });
  if (statement.type === "reconfigure") {
    const { expected, change } = decodeReconfiguration(statement.body);
    if (expected !== chain.newest.digest) throw outdated(path);
    const message = `${path} contains a step of a proposal, which cannot be signed alone; ask for the proposal`;
    if (awaitsReady(change)) throw new QuorateError("REFUSED", message, { reason: "FORM" });
  }
  const [risks, milder] = isStandard(found) ? [[], found.risks] : [found.risks, []];
  const warnings = [...found.warnings, ...milder, ...(await readAbsence(command, signing, [statement]))];
  const review: Review = { ...found, refusals, risks, warnings };
  const { steps, effects } = review;
  const lines = [...steps.flatMap(descriptionLines), validityText(review), ...effectLines(review)];
  const decides = chain.newest.administratorThreshold <= (command.options.adminKey?.length ?? 1);
  return {
    text: screenText(command, review, { fields: [...lines, ...findingLines(review)], above: [] }),
    json: { done: false, number, notAfterMs, change: steps[0], effects, warnings, risks },
    review,
    steps: [statement],
    names: told.names,
    protectsClient: decides && !partyRevocationIn(statement),
    asks: true,
  };
}

/** Members forget an invitation when they restart, so it is repeated until the replica has the state. */
async function send(signing: Signing, signed: SignedStatement): Promise<string> {
  if (signed.type !== "invite") return await signing.connection.order(signed).then(() => "done");
  const { member } = decodeInvitation(signed.body);
  await awaitReady(signing, { type: "add", member, ready: null }, { invitation: signed });
  return `replica ${member.id} has fetched the state; now run kv view add or kv view replace with --sign-only again, and circulate that file`;
}
