/** `kv sign`: adds an administrator's signature to an exported proposal, or to a file of `--sign-only`. */

import { Command } from "commander";
import { requireAdministrators } from "../../client/admin/statements.ts";
import { type ClusterChoice, knownAddresses } from "../../client/files/known-cluster.ts";
import { addressesBeside } from "../../client/files/view-file.ts";
import { signWith } from "../../client/signers/signer.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { countersignList, isSignedList, type SignedAddressList } from "../../protocol/membership/address-list.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { followViews } from "../cluster/follow.ts";
import { type Globals, helpTail } from "../input/globals.ts";
import { isPipe } from "../input/piped-files.ts";
import { invocationOf } from "../proposal/connection.ts";
import { forceOption, type ProposeOptions, withoutOption, withWait } from "../proposal/options.ts";
import { ask } from "../terminal/ask.ts";
import { type Io, writeErr, writeOut, writeVerbatim } from "../terminal/io.ts";
import { ADMIN_KEY_OPTION, administratorsOf } from "../view/administrators.ts";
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
    .addOption(forceOption())
    .addOption(withoutOption())
    .addHelpText(
      "after",
      helpTail({
        notes:
          "The command shows every signed field and adds your signature to the file, which contains no secrets. For an exported proposal,\n" +
          "it works offline and needs only cluster.json and admin.key; submit the approval with kv proposal import. A --sign-only file is\n" +
          "passed from one administrator to the next, and the last signature applies the change.",
        json:
          '{"done":true}, plus "file" for an address list; {"file","signatures":1,"needed":2} if more signatures are needed. A ' +
          'proposal always gives the second form, plus "id"',
        examples: ["kv sign p.json", "kv sign change.json --admin-key bob-admin.key"],
      }),
    )
    .action(async (given: string, options: ProposeOptions, command: Command) => {
      const invocation = invocationOf(io, command);
      const { globals, cluster } = invocation;
      const { signedFileBytes, signProposalFile } = await import("../proposal/file.ts");
      const { isProposalFile } = await import("../../client/governance/proposal-file.ts");
      const bytes = signedFileBytes(given);
      const path = isPipe(given) ? "-" : given;
      if (isProposalFile(bytes)) return await signProposalFile(invocation, { path, bytes }, options);
      const order = orderIn(bytes, path, clusterOf(nodeCrypto, cluster.file).id);
      if (order.type === "addresses")
        return await signAddresses(io, { path, cluster, options, globals, list: order.list });
      const { signStatementFile } = await import("../proposal/statement-file.ts");
      await signStatementFile(invocation, { path, statement: order.signed }, options);
    });
}

/** Works without a quorum, because address lists are meant for clusters that have lost theirs. */
async function signAddresses(
  io: Io,
  of: { path: string; cluster: ClusterChoice; options: ProposeOptions; globals: Globals; list: SignedAddressList },
): Promise<void> {
  const { path, cluster, options, globals } = of;
  await followViews(globals, io, cluster);
  const { chain } = await knownAddresses(cluster);
  const view = chain.newest;
  if (of.list.viewDigest !== view.digest) throw outdated(path);
  const text = `${listText({ chain, list: of.list })}for view ${of.list.view}, number ${of.list.number}\n`;
  if (options.dryRun) return await writeOut(io, text);
  writeErr(io, text);
  if (!options.yes) await ask(io, [`set the addresses of the replicas of view ${view.id}, as listed above`]);
  const keys = await administratorsOf({ globals, io, cluster }, options.adminKey);
  requireAdministrators(view, keys, { least: 1 });
  const list = await signWith(nodeCrypto, keys, (by) => countersignList(nodeCrypto, view, of.list, by));
  writeOrderFile(io, path, view.cluster, { type: "addresses", list });
  if (!isSignedList(nodeCrypto, chain, list, view))
    return await writeVerbatim(io, signatureProgressText(path, view, { ...list, io, globals }));
  await putInForce(cluster, chain, list);
  const file = addressesBeside(cluster.path);
  const json = globals.output === "json";
  await writeVerbatim(
    io,
    json ? `${JSON.stringify({ done: true, file })}\n` : stepsText(file, { chain, list }, { io, globals }),
  );
}
