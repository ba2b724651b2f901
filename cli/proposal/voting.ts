/** The routes of a proposal: proposing, approving, and finishing. */

import { closed } from "../../admin/ballots/finish.ts";
import { isOpen } from "../../admin/ballots/progress.ts";
import { listMisnamedKeys } from "../../admin/ballots/proposal-file.ts";
import type { ProposalInfo } from "../../admin/ballots/proposal-info.ts";
import type { Governance } from "../../admin/governance.ts";
import { reviewOf } from "../../admin/review/review.ts";
import type { ProposedChange } from "../../admin/steps.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { type Step, statementsOf } from "../../protocol/governance/proposal.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { endsAccess } from "../signers/connecting.ts";
import { APPROVE } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { writeErr } from "../terminal/io.ts";
import { waitingLines } from "../terminal/progress.ts";
import { administratorsOf } from "../view/administrators.ts";
import { type Command, governed, reading } from "./connection.ts";
import { proposalFileIn, reviewOffline, signedFileBytes } from "./file.ts";
import { type Check, type Contact, requireReleases, runSequence, type Signed } from "./sequence.ts";
import { ownCommand, printStanding, screenText, shortId } from "./text.ts";

/** Without a terminal, confirmation is needed only for a serious change that takes effect at once. */
export async function propose(
  command: Command,
  changeIn: (view: View) => ProposedChange | Promise<ProposedChange>,
): Promise<void> {
  const { io, options } = command;
  const { note, validFor: validMs, dropOldClients, force } = options;
  const keys = await administratorsOf(command, options.adminKey);
  await governed(command, keys, async (connection, identity) => {
    const contact = { connection, identity };
    const draft = await connection.draft(await changeIn(connection.view), { note, validMs, dropOldClients, force });
    const { review, steps } = draft;
    if (options.dryRun) await requireReleases(command, contact, review.raisesLevelTo);
    const decides = connection.view.administratorThreshold <= keys.length;
    const grave = steps.some(({ type }) => ["reconfigure", "upgrade"].includes(type));
    const asks = Boolean(io.stdin.isTTY) || (decides && grave);
    const words = { text: screenText(command, review), json: { review }, question: "propose and approve this?" };
    await runSequence(command, {
      contact,
      review: () => ({ ...draft, ...words, asks, protectsClient: decides }),
      sign: async () => finishIfApproved(command, contact, await draft.approve(), draft),
    });
  });
}

export async function approveProposal(command: Command, id: string): Promise<void> {
  const { yes, force, adminKey } = command.options;
  if (yes && id.length !== 64) {
    const why = "because an attacker can create two proposals whose ids start with the same digits";
    throw usageError(`--yes needs all 64 digits of the id, ${why}; kv proposal show prints them`);
  }
  await governed(command, await administratorsOf(command, adminKey), async (connection, identity) => {
    const { info, steps, names } = await connection.inspect(id);
    if (info.state === "done") return await printStanding(command, info);
    if (!isOpen(info)) throw closed(info);
    const { review } = info;
    const otherwise = `to approve, run: ${ownCommand(command, `proposal approve ${info.id} --yes${force ? " --force" : ""}`)}`;
    await runSequence(command, {
      contact: { connection, identity },
      review: () => ({
        text: screenText(command, review),
        review,
        steps,
        names,
        asks: true,
        question: APPROVE,
        otherwise,
      }),
      sign: async () =>
        finishIfApproved(
          command,
          { connection, identity },
          await connection.approve(info.id, { force, finish: false }),
          { steps, names },
        ),
    });
  });
}

/** The approvers have consented already. */
export function finishProposal(command: Command, id: string): Promise<void> {
  return reading(command, command.options, async (connection, identity) => {
    const { info, steps, names } = await connection.inspect(id);
    const isDue = info.state === "approved" || info.state === "partly-done";
    await runSequence(command, {
      contact: { connection, identity },
      review: () => ({ asks: false, ...(isDue && { steps, names, raisesLevelTo: info.review.raisesLevelTo }) }),
      sign() {
        if (isDue) requireLastingKey(command, { connection, identity }, info, { steps, names });
        return { steps: isDue ? steps : [], deliver: (check) => finish(command, connection, info.id, check) };
      },
    });
  });
}

export async function importProposal(command: Command, path: string): Promise<void> {
  const bytes = signedFileBytes(path);
  const file = await proposalFileIn(command, path, bytes);
  const { raisesLevelTo } = reviewOffline(command, file);
  const { steps } = file.proposal;
  await reading(command, command.options, async (connection, identity) => {
    const contact = { connection, identity };
    const names = await connection.names();
    const differing = listMisnamedKeys(nodeCrypto, file, { view: connection.view, names });
    const misnamed = differing.length > 0 && (await isApproved(connection, file.id)) ? [] : differing;
    await runSequence(command, {
      contact,
      async review() {
        if (misnamed.length === 0) return { steps, names, raisesLevelTo, asks: false };
        const review = reviewOf(file.proposal, await connection.reviewContext({ steps: statementsOf(file.proposal) }));
        const keys = misnamed.map((key) => shownName(names.get(key), key)).join(", ");
        const warning = `warning: the file has other names than the cluster for ${keys}, so its signers may have been misled; this is the true review`;
        const text = screenText(command, review, { above: [warning, `proposal ${review.id}`] });
        const otherwise = "if every signer of the file agrees with this review, add --yes";
        return { text, review, steps, names, asks: true, question: "submit the approvals in the file?", otherwise };
      },
      sign: async () =>
        finishIfApproved(command, contact, await connection.import(bytes, { name: path, finish: false }), {
          steps,
          names,
        }),
    });
  });
}

/**
 * Its steps may then have changed the names themselves, and further approvals decide nothing. A step that is done does
 * not show this, because the proposer can include a statement that was executed earlier.
 */
async function isApproved(connection: Governance, id: string): Promise<boolean> {
  const info = await connection.get(id).catch(() => null);
  return info !== null && (info.state === "done" || info.approvals.length >= info.needed);
}

type Sender = Contact & { readonly connection: Governance };

interface Content {
  readonly steps: readonly Step[];
  readonly names: ReadonlyMap<string, string>;
}

/** A key that loses its access before the last step would leave the proposal half done. @throws QuorateError REFUSED */
function requireLastingKey(
  { cluster }: Command,
  { connection, identity }: Sender,
  info: ProposalInfo,
  { steps, names }: Content,
): void {
  // An open cluster accepts every key, including that of a former replica.
  if (cluster.file.clients === "open") return;
  const waiting = steps.filter((_, at) => info.steps[at]?.state !== "done");
  if (!endsAccess(connection.view, identity, { steps: waiting.slice(0, -1), names })) return;
  const message = `the approvals are recorded, but no step was sent, because the key in use would lose its access halfway; with another key, any party can run: kv proposal finish ${shortId(info.id)}`;
  throw new QuorateError("REFUSED", message, { reason: "OWN_REVOCATION", proposal: info.id });
}

function finishIfApproved(command: Command, sender: Sender, info: ProposalInfo, content: Content): Signed {
  const { approvals, needed } = info;
  if (!isOpen(info) || approvals.length < needed) return { deliver: () => printStanding(command, info) };
  requireLastingKey(command, sender, info, content);
  writeErr(command.io, `kv: ${approvals.length} of ${needed} approvals; submitting the steps\n`);
  return { steps: content.steps, deliver: (check) => finish(command, sender.connection, info.id, check) };
}

async function finish(command: Command, governance: Governance, id: string, check: Check): Promise<void> {
  const lines = waitingLines(command.io);
  const onProgress = ({ text, detail }: { text: string; detail: string | null }): void => lines.say(text, detail);
  const beforeViewChange: Check = (warnings) => {
    lines.erase();
    return check(warnings);
  };
  const info = await governance
    .finish(id, { waitMs: command.options.wait, onProgress, beforeViewChange })
    .finally(lines.erase)
    .catch((error: unknown) => {
      if (!(error instanceof QuorateError) || error.code === "REFUSED" || error.code === "NOT_ADMINISTRATOR")
        throw error;
      const todo = `the approvals remain valid; to resume, any party can run: kv proposal finish ${shortId(id)}`;
      throw new QuorateError(error.code, `${error.message}; ${todo}`, error.detail, error);
    });
  await printStanding(command, info);
}
