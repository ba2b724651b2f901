/** The commands that propose, approve, import and finish a proposal. */

import { readProposalFile } from "../../admin/ballots/proposal-file.ts";
import type { ProposalInfo } from "../../admin/ballots/proposal-info.ts";
import { NAMES_DIFFER, REJECTED } from "../../admin/review/finding.ts";
import {
  approve,
  type BallotOptions,
  findProposal,
  finishTally,
  importFile,
  propose,
} from "../../admin/route/ballot-route.ts";
import type { Draft } from "../../admin/route/draft.ts";
import type { ChangeSource, Route } from "../../admin/route/route.ts";
import { ownProposer } from "../../admin/route/submission.ts";
import type { AdministratorKey } from "../../admin/signers/signer.ts";
import { knownChain } from "../../client/files/known-cluster.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { administers } from "../../protocol/ordering/view.ts";
import { connectingKey } from "../signers/connecting.ts";
import { APPROVE } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { writeErr } from "../terminal/io.ts";
import { administratorFiles, administratorsOf } from "../view/administrators.ts";
import { governed, type Invocation, reading } from "./connection.ts";
import { previewDraft, printDryRun, type Words, withDialogue } from "./dialogue.ts";
import { signedFileBytes } from "./file.ts";
import { ownCommand, printState, screenText, shortId } from "./text.ts";

/** Runs one call of the route, and prints where the proposal stands. */
async function vote(
  command: Invocation,
  route: Route,
  words: Words,
  run: (options: BallotOptions) => Promise<ProposalInfo>,
): Promise<ProposalInfo> {
  const onApproved = ({ approvals, needed }: ProposalInfo): void =>
    writeErr(command.io, `kv: ${approvals.length} of ${needed} approvals; submitting the steps\n`);
  const info = await withDialogue(command, words, (options) => route.call({ ...options, onApproved }, run)).catch(
    (error: unknown) => {
      if (
        !(error instanceof QuorateError) ||
        (error.detail.step === undefined && error.detail.reason !== "OWN_REVOCATION")
      )
        throw error;
      const { code, message, detail } = error;
      if (
        !detail.proposal ||
        code === "NOT_ADMINISTRATOR" ||
        (code === "REFUSED" && !RESUMABLE.includes(String(detail.reason)))
      )
        throw error;
      const todo = `the approvals remain valid; to resume, any party can run: kv proposal finish ${shortId(String(detail.proposal))}`;
      throw new QuorateError(code, `${message}; ${todo}`, detail, error);
    },
  );
  await printState(command, info);
  return info;
}

const RESUMABLE = ["OWN_REVOCATION", "STOPS_CLUSTER", "STRANDS_CLUSTER"];

/** Without a terminal, confirmation is needed only for a serious change that takes effect at once. */
export async function proposeChange(command: Invocation, change: ChangeSource): Promise<void> {
  if (command.options.dryRun) {
    const { review } = await previewDraft(command, change);
    return await printDryRun(command, { text: screenText(command, review), json: { review } });
  }
  const keys = await proposingKeys(command, { isWrite: typeof change !== "function" && change.type === "write" });
  await governed(command, { keys }, ({ route }) => proposeOn(command, route, change));
}

/** Like `proposeChange`, on an open connection and without a dry run. */
export function proposeOn(command: Invocation, route: Route, change: ChangeSource): Promise<ProposalInfo> {
  const approves = route.voters.some(({ signKey }) => administers(route.view, signKey));
  const words: Words = {
    screen: ({ review }) => screenText(command, review),
    asks: ({ proposal: { steps }, view }) =>
      Boolean(command.io.stdin.isTTY) ||
      (view.administratorThreshold <= route.voters.length &&
        steps.some(({ type }) => type === "reconfigure" || type === "upgrade")),
    question: approves ? "propose and approve this?" : "propose this?",
  };
  return vote(command, route, words, (options) =>
    propose(route, change, { ...options, reuses: command.options.reuses }),
  );
}

export async function approveProposal(command: Invocation, id: string): Promise<void> {
  const { yes, force, adminKey } = command.options;
  if (yes && id.length !== 64) {
    const why = "because an attacker can create two proposals whose ids start with the same digits";
    throw usageError(`--yes needs all 64 digits of the id, ${why}; kv proposal show prints them`);
  }
  const words: Words = {
    screen: ({ review }) => screenText(command, review),
    question: APPROVE,
    otherwise: ({ review }) =>
      `to approve, run: ${ownCommand(command, `proposal approve ${review.id} --yes${force ? " --force" : ""}`)}`,
  };
  await governed(command, { keys: await administratorsOf(command, adminKey) }, ({ route }) =>
    vote(command, route, words, (options) => approve(route, id, options)),
  );
}

export async function withdrawProposal(command: Invocation, id: string): Promise<void> {
  const keys = await proposingKeys(command);
  await printState(command, await governed(command, { keys }, (governance) => governance.withdraw(id)));
}

/** The approvers have consented already. */
export async function finishProposal(command: Invocation, id: string): Promise<void> {
  await reading(command, ({ route }) =>
    vote(command, route, { screen: () => "" }, async (options) =>
      finishTally(route, await findProposal(route, id, options), options),
    ),
  );
}

export async function importProposal(command: Invocation, name: string): Promise<void> {
  const bytes = signedFileBytes(name);
  // A damaged file is named as such, also while the cluster is unreachable.
  readProposalFile(nodeCrypto, bytes, { name, chain: await knownChain(command.cluster) });
  const showsFields = "kv sign FILE --dry-run --steps";
  const hasFindings = ({ review: { risks, refusals, warnings } }: Draft): boolean =>
    risks.length + refusals.length > 0 || warnings.some(({ code }) => code === REJECTED);
  const words: Words = {
    screen: (draft) => (hasFindings(draft) ? screenText(command, draft.review, { showsFields }) : ""),
    asks: ({ review }) =>
      review.risks.some(({ code }) => code === NAMES_DIFFER || command.io.stdin.isTTY) ||
      (command.io.stdin.isTTY === true && review.warnings.some(({ code }) => code === REJECTED)),
    question: "submit the approvals in the file?",
    otherwise: () => "if every signer of the file agrees with this review, add --yes",
  };
  await reading(command, ({ route }) =>
    vote(command, route, words, (options) => importFile(route, { bytes, name }, options)),
  );
}

/** The errors that show that there is no usable client. Any other must not lead to a vote by admin.key. */
const NO_CLIENT = /^(?:KEY_FILE_|REFUSED$|NOT_PERMITTED$)/;

/**
 * Chooses between an administrator's key and a client's for making or withdrawing a proposal. `--admin-key`; else
 * `--identity` if it may propose; else admin.key; else client.key if it may propose.
 */
export async function proposingKeys(
  command: Invocation,
  { isWrite = true } = {},
): Promise<readonly AdministratorKey[]> {
  const { adminKey } = command.options;
  const hasAdministrator = administratorFiles(command.cluster, adminKey) !== undefined;
  // Only writes are a client's business.
  const isNamed = isWrite && command.globals.identity !== undefined;
  const client = adminKey || (hasAdministrator && !isNamed) ? null : await proposingClient(command, isNamed);
  if (client) return [client];
  if (hasAdministrator && isNamed && !adminKey)
    writeErr(command.io, "kv: the client's key may not propose, so the administrator's key signs\n");
  return await administratorsOf(command, adminKey).catch((error: unknown) => {
    if (hasAdministrator || !(error instanceof QuorateError)) throw error;
    const message = `${error.message}, or with --identity a client that may propose (kv client add --may-propose)`;
    throw new QuorateError(error.code, message, error.detail);
  });
}

/** A named key that is expired, revoked or mistyped must not turn a pipeline's push into a vote. */
async function proposingClient(command: Invocation, isNamed: boolean): Promise<AdministratorKey | null> {
  try {
    const key = await connectingKey(command, []);
    const found = await governed(command, { keys: [key] }, ({ route }) =>
      route.call({}, (wait) => ownProposer(route, wait)),
    );
    return found && key;
  } catch (error) {
    if (!isNamed && error instanceof QuorateError && NO_CLIENT.test(error.code)) return null;
    throw error;
  }
}
