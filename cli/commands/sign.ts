/** `kv sign`: adds an administrator's signature to a file of `--sign-only`, and submits it once there are enough. */

import { Command } from "commander";
import { requireAdministrators, signersOf } from "../../client/admin/statements.ts";
import { addressesBeside } from "../../client/files/view-file.ts";
import { planOf } from "../../client/governance/plan.ts";
import { bytesOf, hex } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import {
  countersignedList,
  isSignedList,
  type KnownAddresses,
  type SignedAddressList,
} from "../../protocol/membership/address-list.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import type { SignedStatement } from "../../protocol/ordering/administration.ts";
import { decodeGrant, decodeRevocation } from "../../protocol/ordering/grants.ts";
import { decodeClientEncryption, decodeClientLimit, decodeRetention } from "../../protocol/ordering/settings.ts";
import { followViews } from "../cluster/follow.ts";
import { networkOf } from "../cluster/network.ts";
import { knownAddresses } from "../cluster/session.ts";
import {
  type ClusterChoice,
  chooseCluster,
  type Globals,
  globalsOf,
  helpTail,
  requireFormat,
} from "../input/globals.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { printable, timeText } from "../terminal/text.ts";
import { ADMIN_KEY_OPTION, administratorsOf } from "../view/administrators.ts";
import { administrationOf, ask, handedOnText } from "../view/change.ts";
import { readOrderFile, writeOrderFile } from "../view/order-file.ts";
import { listText, putInForce, stepsText } from "../view/set-addresses.ts";
import { planText } from "../view/text.ts";
import { encryptionText } from "./client-encryption.ts";
import { historyLimitsText } from "./retention.ts";

interface SignOptions {
  readonly adminKey?: readonly string[];
  readonly dryRun?: true;
  readonly yes?: true;
}

export function signCommand(io: Io): Command {
  return new Command("sign")
    .description("sign a change that another administrator has signed; the last signature puts it in force")
    .argument("<file>", "file that another command wrote with --sign-only")
    .option(...ADMIN_KEY_OPTION)
    .option("--dry-run", "show the change, but do not sign it")
    .option("--yes", "do not ask for confirmation")
    .addHelpText(
      "after",
      helpTail({
        notes:
          "Use this command if several administrators must sign a change, each on their own machine. These commands write such a file\n" +
          "with --sign-only: kv client grant, kv client revoke, kv client limit, kv client encryption, kv retention set, and most\n" +
          "changes of kv view. The file contains no secrets.",
        json: '{"done":true}, for a list of addresses with "file"; {"file","signatures":1,"needed":2} while more must sign',
        examples: ["kv sign change.json --admin-key bob-admin.key"],
      }),
    )
    .action(async (path: string, options: SignOptions, command: Command) => {
      const globals = globalsOf(command);
      const format = requireFormat(globals, ["simple", "json"]);
      const cluster = chooseCluster(globals);
      const order = readOrderFile(path, clusterOf(nodeCrypto, cluster.file).id);
      if (order.type === "addresses")
        return await signAddresses(io, { path, cluster, options, globals, list: order.list });
      const network = await networkOf(io);
      const administration = await administrationOf({ globals, cluster, network, options, partial: true });
      try {
        const { view } = administration;
        const text = textOf(administration.known, order.signed, path);
        if (options.dryRun) return await writeOut(io, text);
        io.stderr.write(text);
        if (!options.yes) await ask(io);
        const signed = administration.countersigned(order.signed);
        writeOrderFile(path, view.cluster, { type: "statement", signed });
        if (signed.signatures.length < view.administratorThreshold) {
          return await writeOut(io, handedOnText(path, view, { ...signed, io, globals }));
        }
        await administration.order(signed);
        await writeOut(io, format === "json" ? `${JSON.stringify({ done: true })}\n` : "done\n");
      } finally {
        await administration.close();
      }
    });
}

/** Needs no quorum, since such a list is for the time when there is none. */
async function signAddresses(
  io: Io,
  of: { path: string; cluster: ClusterChoice; options: SignOptions; globals: Globals; list: SignedAddressList },
): Promise<void> {
  const { path, cluster, options, globals } = of;
  await followViews(globals, io, cluster);
  const { chain } = await knownAddresses(cluster);
  const view = chain.newest;
  if (of.list.viewDigest !== view.digest) throw outdated(path);
  const text = listText({ chain, list: of.list });
  if (options.dryRun) return await writeOut(io, text);
  io.stderr.write(text);
  if (!options.yes) await ask(io);
  const identities = await administratorsOf(cluster, options.adminKey);
  requireAdministrators(view, identities, { least: 1 });
  const list = countersignedList(nodeCrypto, view, of.list, signersOf(nodeCrypto, identities));
  writeOrderFile(path, view.cluster, { type: "addresses", list });
  if (!isSignedList(nodeCrypto, chain, list, view))
    return await writeOut(io, handedOnText(path, view, { ...list, io, globals }));
  await putInForce(cluster, chain, list);
  const file = addressesBeside(cluster.path);
  const json = globals.output === "json";
  await writeOut(
    io,
    json ? `${JSON.stringify({ done: true, file })}\n` : stepsText(file, { chain, list }, { io, globals }),
  );
}

function outdated(path: string): QuorateError {
  const message = `${path} was signed for another view than the newest one known here; create it again, and have it signed again`;
  return new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
}

/** What the user reads before signing. @throws QuorateError REFUSED if the cluster would refuse it, CONFIG_INVALID */
function textOf(known: KnownAddresses, { type, body }: SignedStatement, path: string): string {
  const unreadable = new QuorateError("CONFIG_INVALID", `${path} does not contain a change that kv sign knows`, {
    path,
  });
  switch (type) {
    case "reconfigure": {
      const made = decoded(() => decodeReconfiguration(body));
      if (isRejection(made)) throw unreadable;
      if (made.expected !== known.chain.newest.digest) throw outdated(path);
      return planText(planOf(nodeCrypto, known.chain.newest, made.change));
    }
    case "grant": {
      const grant = decoded(() => decodeGrant(body));
      if (isRejection(grant)) throw unreadable;
      const shown = (prefixes: readonly string[]): string =>
        prefixes.map((prefix) => (prefix === "" ? "every key" : printable(bytesOf(prefix)))).join(", ") || "nothing";
      const until = grant.expiresMs === 0 ? "forever" : `until ${timeText(grant.expiresMs)}`;
      const id = hex(clientIdOf(nodeCrypto, publicKeysFrom(grant.keys)));
      return `grant ${id}, ${until}\nread: ${shown(grant.read)}\nwrite: ${shown(grant.write)}\n`;
    }
    case "revoke": {
      const client = decoded(() => decodeRevocation(body));
      if (isRejection(client)) throw unreadable;
      return `revoke ${hex(client)}\n`;
    }
    case "limit": {
      const maxClients = decoded(() => decodeClientLimit(body));
      if (isRejection(maxClients)) throw unreadable;
      return `at most ${maxClients} clients\n`;
    }
    case "history": {
      const limits = decoded(() => decodeRetention(body));
      if (isRejection(limits)) throw unreadable;
      return historyLimitsText(limits);
    }
    case "encryption": {
      const required = decoded(() => decodeClientEncryption(body));
      if (isRejection(required)) throw unreadable;
      return encryptionText(required);
    }
    default:
      throw unreadable;
  }
}
