/** `kv sign`: adds an administrator's signature to an exported proposal, or to a file of `--sign-only`. */

import { requireAdministrators } from "../../admin/members/statements.ts";
import { signWith } from "../../admin/signers/signer.ts";
import { timeText } from "../../client/base/text.ts";
import { knownAddresses } from "../../client/files/known-cluster.ts";
import { addressesBeside } from "../../client/files/view-file.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { PROPOSAL_AHEAD_MS_MAX } from "../../protocol/governance/proposal.ts";
import {
  type AddressList,
  countersignList,
  isSignedList,
  type SignedAddressList,
} from "../../protocol/membership/address-list.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { followViews } from "../cluster/follow.ts";
import { Command } from "../input/command.ts";
import { isPipe } from "../input/piped-files.ts";
import { ADMIN_KEY_OPTION } from "../input/signing-options.ts";
import { type Invocation, invocationOf } from "../proposal/connection.ts";
import { forceOption, STEPS_OPTION, VALUES_OPTION, withoutOption, withWait } from "../proposal/options.ts";
import { ask } from "../terminal/ask.ts";
import { type Io, writeReport, writeVerbatim } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import { orderIn, outdated, signatureProgressText, writeOrderFile } from "../view/order-file.ts";
import { listText, putInForce, stepsText } from "../view/set-addresses.ts";

export function signCommand(io: Io): Command {
  return withWait(new Command("sign"))
    .description("approve an exported proposal offline, or sign a file written by --sign-only")
    .argument(
      "<file>",
      "file written by kv proposal export or --sign-only; with - or a pipe, the signed file goes to stdout",
    )
    .option(...ADMIN_KEY_OPTION)
    .option("--dry-run", "show the change, but do not sign it")
    .option("--yes", "do not ask for confirmation")
    .option(...STEPS_OPTION)
    .option(...VALUES_OPTION)
    .addOption(forceOption())
    .addOption(withoutOption())
    .helpText({
      notes:
        "The command shows what would change, and adds your signature to the file, which contains no private keys. For an exported proposal,\n" +
        "it works offline and needs only cluster.json and admin.key; submit the approval with kv proposal import. A --sign-only file is\n" +
        "passed from one administrator to the next, and the last signature applies the change.",
      json:
        '{"done":true}, plus "file" for an address list; {"file","signatures":1,"needed":2} if more signatures are needed. A ' +
        'proposal always gives the second form, plus "id"',
      examples: ["kv sign p.json", "kv sign change.json --admin-key bob-admin.key"],
    })
    .action(async (given: string, _options: object, command: Command) => {
      const signing = invocationOf(io, command);
      const { signedFileBytes, signProposalFile } = await import("../proposal/file.ts");
      const { isProposalFile } = await import("../../admin/ballots/proposal-file.ts");
      const bytes = signedFileBytes(given);
      const path = isPipe(given) ? "-" : given;
      if (isProposalFile(bytes)) return await signProposalFile(signing, path, bytes);
      const order = orderIn(bytes, path, clusterOf(nodeCrypto, signing.cluster.file).id);
      if (order.type === "addresses") return await signAddresses(signing, path, order.list);
      const { signStepsFile } = await import("../proposal/signing.ts");
      await signStepsFile(signing, path, order.signed);
    });
}

/**
 * A list can only be replaced by one with a higher number, and the numbers end. The successor of the installed list is
 * exempt, so that a list that was signed with a wrong clock can be corrected.
 */
function whyAhead({ view, number }: AddressList, installed: AddressList | null): string | null {
  if (installed?.view === view && number === installed.number + 1) return null;
  if (number / 1_000 <= Date.now() + PROPOSAL_AHEAD_MS_MAX) return null;
  return `it is dated ${timeText(Math.floor(number / 1_000))}, more than 10 minutes ahead; check the clocks, or put the installed list next to the cluster file`;
}

/** Works without a quorum, because address lists are meant for clusters that have lost theirs. */
async function signAddresses(command: Invocation, path: string, given: SignedAddressList): Promise<void> {
  const { io, globals, cluster, options } = command;
  await followViews(globals, io, cluster);
  const { chain, list: installed } = await knownAddresses(cluster);
  const view = chain.newest;
  if (given.viewDigest !== view.digest) throw outdated(path);
  const ahead = whyAhead(given, installed);
  if (ahead && !options.dryRun)
    throw new QuorateError("REFUSED", `this cannot be signed: ${ahead}`, { reason: "NUMBER_AHEAD" });
  const refusal = ahead ? `cannot be signed: ${ahead}\n` : "";
  const text = `${listText({ chain, list: given })}for view ${given.view}, number ${given.number}\n${refusal}`;
  if (options.dryRun) return writeReport(io, "stdout", text);
  writeReport(io, "stderr", text);
  if (!options.yes) await ask(io, [`set the addresses of the replicas of view ${view.id}, as listed above`]);
  const keys = await administratorsOf(command, options.adminKey);
  requireAdministrators(view, keys, { least: 1 });
  const list = await signWith(nodeCrypto, keys, (by) => countersignList(nodeCrypto, view, given, by));
  writeOrderFile(io, path, view.cluster, { type: "addresses", list });
  if (!isSignedList(nodeCrypto, chain, list, view))
    return await writeVerbatim(io, signatureProgressText(path, view, { have: list.signatures.length, io, globals }));
  await putInForce(cluster, chain, list);
  const file = addressesBeside(cluster.path);
  const json = `${JSON.stringify({ done: true, file })}\n`;
  await writeVerbatim(io, globals.output === "json" ? json : stepsText(file, { chain, list }, command));
}
