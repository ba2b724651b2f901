/** Reads and signs the file that `kv proposal export` writes. Signing works offline. */

import { withAdvice } from "../../admin/ballots/advice.ts";
import {
  PROPOSAL_FILE_BYTES_MAX,
  proposalFileText,
  readProposalFile,
  withApproval,
} from "../../admin/ballots/proposal-file.ts";
import { offlineReviewOf, proofLines } from "../../admin/review/offline.ts";
import { consent } from "../../admin/route/draft.ts";
import { knownChain } from "../../client/files/known-cluster.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { outputName, readInput, writeOutput } from "../input/piped-files.ts";
import { APPROVE } from "../terminal/ask.ts";
import { writeVerbatim } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import type { Invocation } from "./connection.ts";
import { printDryRun, withDialogue } from "./dialogue.ts";
import { readProvenNames } from "./name-proofs.ts";
import { linesText, screenText } from "./text.ts";

/** Reads at most the maximum size of a proposal file. @throws QuorateError CONFIG_MISSING */
export function signedFileBytes(path: string): Uint8Array {
  try {
    return readInput(path, PROPOSAL_FILE_BYTES_MAX);
  } catch (cause) {
    const todo = "specify a file that kv proposal export or --sign-only wrote";
    throw new QuorateError("CONFIG_MISSING", `${path} cannot be read ${systemCause(cause)}; ${todo}`, { path }, cause);
  }
}

const UNKNOWN = "warning: later renamings, later views and other proposals cannot be checked offline";
const UNCHECKED = "warning: the members' releases cannot be checked offline; kv proposal import checks them";
const NOT_ASKED = "warning: cannot check offline which members are running; kv proposal import checks this";

export async function signProposalFile(command: Invocation, path: string, bytes: Uint8Array): Promise<void> {
  const { io, format, options } = command;
  let file = readProposalFile(nodeCrypto, bytes, { name: path, chain: await knownChain(command.cluster) });
  const { proposal, chain, names: claimed } = file;
  const proven = readProvenNames(command, { path, file });
  const rejections = file.ballots
    .filter(({ vote }) => vote === "reject")
    .map(({ administrator, castMs }) => ({ key: hex(administrator), castMs }))
    .map((voter) => ({ ...voter, name: proven.get(voter.key)?.name ?? null }));
  const offline = offlineReviewOf(proposal, { crypto: nodeCrypto, nowMs: Date.now(), chain, claimed, proven });
  // A file carries no withdrawals, because release 0.9.0 could not read it.
  const review = withAdvice(offline, { rejections, withdrawals: [] });
  const unknown = [
    ...proofLines(proven),
    UNKNOWN,
    ...(review.raisesLevelTo === null ? [] : [UNCHECKED]),
    ...(review.steps.some(({ type }) => type === "reconfigure") ? [NOT_ASKED] : []),
  ];
  const text = screenText(command, review, { above: [...unknown, `proposal ${review.id}`] });
  if (options.dryRun) return await printDryRun(command, { text, json: { review } });
  const draft = { proposal, review, view: chain.newest };
  await withDialogue(command, { screen: () => text, question: APPROVE }, (given) => consent(draft, given));
  for (const administrator of await administratorsOf(command, options.adminKey))
    file = await withApproval(nodeCrypto, file, { administrator, nowMs: Date.now() });
  writeOutput(io, path, proposalFileText(file), { isPrivate: true });
  const [signatures, needed] = [file.approvers.length, file.chain.newest.administratorThreshold];
  const lines = [
    `${outputName(path)} has ${signatures} of ${needed} approvals`,
    `take it to a machine that can reach the cluster, and run: kv proposal import ${shellPath(outputName(path))}${options.force ? " --force" : ""}`,
  ];
  const json = JSON.stringify({ file: path, signatures, needed, id: file.id });
  await writeVerbatim(io, linesText(format === "json" ? [json] : lines));
}
