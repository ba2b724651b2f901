/** `kv party`: parties that do not trust each other found a cluster, or join one (protocol section 11, "Founding"). */
import { join } from "node:path";
import { Command, Option } from "commander";
import { isIdentity } from "../../admin/signers/signer.ts";
import { knownAddresses } from "../../client/files/known-cluster.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import { followViews } from "../cluster/follow.ts";
import {
  chooseCluster,
  DEFAULT_DIRECTORY,
  type Globals,
  globalsAndFormat,
  globalsOf,
  helpTail,
  requireFormat,
} from "../input/globals.ts";
import { parseHost } from "../input/hosts.ts";
import { mirroredOption, refuseUnmirrorable } from "../input/mirrored.ts";
import { integerIn } from "../input/numbers.ts";
import { programWord } from "../input/pasted.ts";
import { chooseReplicaId } from "../local/member-place.ts";
import type { NewPartyFolder } from "../party/write-party.ts";
import { readAdministratorKey } from "../signers/keys.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { partyChangeCommands } from "./party-changes.ts";
import { foundCommand } from "./party-found.ts";

export function partyCommand(io: Io): Command {
  const party = new Command("party")
    .description("found a cluster with other parties, or add and remove parties")
    .addCommand(partyInitCommand(io))
    .addCommand(foundCommand(io))
    .addCommand(fingerprintCommand(io))
    .addHelpText(
      ...helpTail({
        notes:
          "A party is an organisation with one replica, one administrator key and one client. Its secret keys never leave it.\n" +
          "To found a cluster, each party runs kv party init, sends its party file to all others, runs kv party found, and compares the\n" +
          "fingerprint with every other party.",
        examples: ["kv party init alice --host q.alice.example --dir q", "kv party fingerprint"],
      }),
    );
  for (const command of partyChangeCommands(io)) party.addCommand(command);
  return party;
}

interface PartyInitOptions {
  readonly host: string;
  readonly dir: string;
  readonly basePort: number;
  readonly adminKey?: string;
  readonly join?: true;
  readonly id?: number;
  readonly replaces?: number;
  readonly mirrored?: readonly string[];
}

function partyInitCommand(io: Io): Command {
  const id = (flags: string, text: string): Option =>
    new Option(flags, `with --join: ${text}`).argParser(integerIn({ min: 0, max: 65_535 }));
  return new Command("init")
    .description("create a party's keys and the public file that it sends to the other parties")
    .argument("<name>", "party name: up to 32 characters from a-z, 0-9 and -, not starting with -")
    .requiredOption(
      "--host <host>",
      "host at which the other parties and all clients reach this party's replica",
      parseHost,
    )
    .option("--dir <dir>", "directory to create", DEFAULT_DIRECTORY)
    .option(
      "--base-port <port>",
      "client port; the next port is for peers, and the one after that for admin HTTP",
      integerIn({ min: 1, max: 65_533 }),
      7_000,
    )
    .option("--admin-key <file>", "public key for ssh-agent or --sign-command; writes admin.pub instead of admin.key")
    .option("--join", "join the running cluster given by --cluster instead of founding one")
    .addOption(id("--id <id>", "id of the new replica (default: the next unused id)"))
    .addOption(id("--replaces <id>", "id of the replica whose address the new one takes over"))
    .addOption(mirroredOption("with --join: "))
    .addHelpText(
      ...helpTail({
        notes:
          "The command writes the secret keys replica.key, admin.key and client.key into DIR, and the public NAME.party.json.\n" +
          "Only the party file leaves DIR. You can move admin.key to an offline machine right away.\n" +
          "The first two ports must be reachable by others. The admin port listens on 127.0.0.1.\n" +
          "--join also writes cluster.json, node.yaml, join.json and data, so that kv-server can start immediately. Ids must increase: if\n" +
          "two parties are waiting to join, the second needs a higher --id.",
        json:
          '{"directory","name","partyFile","keys":{"replica","admin","client"}} where keys has the signing keys and the client id; ' +
          '--join adds "replica" and "fingerprint"',
        examples: [
          "kv party init alice --host q.alice.example --dir q",
          "kv party init erin --host q.erin.example --dir erin --join --cluster cluster.json",
        ],
      }),
    )
    .action((name: string, options: PartyInitOptions, command: Command) =>
      initParty(io, globalsOf(command), name, options),
    );
}

async function initParty(io: Io, globals: Globals, name: string, options: PartyInitOptions): Promise<void> {
  const format = requireFormat(globals, ["simple", "json"]);
  const { dir, host, basePort, replaces, mirrored } = options;
  const address = { host, clientPort: basePort, peerPort: basePort + 1, adminPort: basePort + 2 };
  const signer =
    options.adminKey === undefined ? undefined : await readAdministratorKey({ globals, io }, options.adminKey);
  if (signer && isIdentity(signer)) throw usageError(`${options.adminKey} is a private key; specify a public key file`);
  if (!signer && globals.signCommand !== undefined)
    throw usageError("a signing command needs --admin-key with its public key; without both, admin.key is created");
  let joins: NewPartyFolder["joins"] = null;
  if (options.join) {
    const choice = chooseCluster(globals);
    refuseUnmirrorable(mirrored, choice.file.mode);
    await followViews(globals, io, choice);
    const known = await knownAddresses(choice);
    joins = {
      clusterFile: choice.file,
      known,
      id: chooseReplicaId(known.chain.newest, { id: options.id, address, replaces }),
    };
  } else if (options.id !== undefined || replaces !== undefined) {
    throw usageError("--id and --replaces can be used only with --join");
  } else if (mirrored) {
    throw usageError("--mirrored can be used only with --join; for a new cluster, pass it to kv party found");
  }
  const { writeParty } = await import("../party/write-party.ts");
  const { PARTY_FILE_SUFFIX, partyNamedKeys } = await import("../../protocol/governance/party-file.ts");
  const { keyLines } = await import("../../admin/review/screen.ts");
  const party = await writeParty({ directory: dir, name, address, joins, mirrored, signer });
  const partyFile = join(dir, name + PARTY_FILE_SUFFIX);
  const [replica, admin, client] = partyNamedKeys(nodeCrypto, party).map(hex);
  const joined = joins && { replica: joins.id, fingerprint: await fingerprintText(joins.clusterFile) };
  if (format === "json") {
    const created = { directory: dir, name, partyFile, keys: { replica, admin, client }, ...joined };
    return await writeOut(io, `${JSON.stringify(created)}\n`);
  }
  const kv = programWord("kv", io);
  const sent = name + PARTY_FILE_SUFFIX;
  const steps = joined
    ? [
        `confirm the cluster's fingerprint with the existing parties: ${joined.fingerprint}`,
        `start the replica, which will have the id ${joined.replica}:`,
        `  ${programWord("kv-server", io)} --config ${shellPath(join(dir, "node.yaml"))}`,
        `send ${partyFile} to one party, which runs one of:`,
        `  kv party add ${sent} --propose`,
        `  kv party replace NAME ${sent} --propose`,
        "ask each approving party to check that the proposal contains these values:",
        ...keyLines([
          { label: `replica ${joined.replica} of ${name}`, value: `${replica}` },
          { label: `administrator of ${name}`, value: `${admin}` },
          { label: `box key of replica ${joined.replica}`, value: hex(party.replica.boxKey) },
          { label: `client of ${name}`, value: `${client}` },
        ]),
      ]
    : [
        `send ${partyFile} to each other party; it contains no secrets. When you have their files:`,
        `  ${kv} party found --dir ${shellPath(dir)} --quota 1GiB *${PARTY_FILE_SUFFIX}`,
      ];
  await writeOut(io, [`created ${dir}: party ${name} at ${hostPort(host, basePort)}`, ...steps, ""].join("\n"));
}

async function fingerprintText(file: ClusterFile): Promise<string> {
  const { fingerprintOf } = await import("../../protocol/governance/charter.ts");
  return fingerprintOf(clusterOf(nodeCrypto, file));
}

function fingerprintCommand(io: Io): Command {
  return new Command("fingerprint")
    .description("print the cluster file's fingerprint, to compare with the other parties")
    .addHelpText(
      ...helpTail({
        notes:
          "The fingerprint covers the whole cluster file and, indirectly, charter.json. It stays the same when members change.\n" +
          "Compare all digits, over a channel that nobody else controls, such as a phone call. The command runs offline, without a key.",
        json: '{"fingerprint","clusterId"}',
        examples: ["kv party fingerprint", "kv party fingerprint --cluster cluster.json"],
      }),
    )
    .action(async (_: unknown, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "json"]);
      const { file } = chooseCluster(globals);
      const fingerprint = await fingerprintText(file);
      await writeOut(
        io,
        `${format === "json" ? JSON.stringify({ fingerprint, clusterId: file.clusterId }) : fingerprint}\n`,
      );
    });
}
