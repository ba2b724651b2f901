/** `kv party`: parties that do not trust each other found a cluster, or join one (protocol section 11, "Founding"). */

import { join } from "node:path";
import { Option } from "commander";
import type { JoiningParty, ProposedChange } from "../../admin/route/steps.ts";
import { isIdentity } from "../../admin/signers/signer.ts";
import { knownAddresses } from "../../client/files/known-cluster.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { ADMINISTRATORS_MAX } from "../../protocol/base/limits.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import { ROTATION_DEFAULT, ROTATION_MAX } from "../../protocol/ordering/view.ts";
import { followViews } from "../cluster/follow.ts";
import { Command } from "../input/command.ts";
import {
  chooseCluster,
  DEFAULT_DIRECTORY,
  type Globals,
  globalsAndFormat,
  globalsOf,
  requireFormat,
} from "../input/globals.ts";
import { parseHost } from "../input/hosts.ts";
import { mirroredOption, refuseUnmirrorable } from "../input/mirrored.ts";
import { integerIn, parseSize } from "../input/numbers.ts";
import { programWord } from "../input/pasted.ts";
import { skipLeasedOption } from "../input/protections.ts";
import { ADMIN_KEY_OPTION } from "../input/signing-options.ts";
import { chooseReplicaId } from "../local/member-place.ts";
import type { FoundOptions } from "../party/settings.ts";
import type { NewPartyFolder } from "../party/write-party.ts";
import { invocationOf } from "../proposal/connection.ts";
import { submitJoint, withJointOptions } from "../proposal/joint.ts";
import { forceOption, PROPOSED_JSON, type ProposeOptions, withPropose, withWait } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { NO_CLIENTS_WARNING } from "../signers/connecting.ts";
import { readAdministratorKey } from "../signers/keys.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";

const JOINS =
  "The new party runs kv party init --join, starts kv-server, and sends its party file. Each approver confirms the keys in the\n" +
  "proposal with that party. The last approval waits until the new replica has fetched the state.";
const LEAVES =
  "The party's named clients lose their rights. Unnamed clients keep theirs, so name or revoke them first, or add --force.";

const FOUND_HELP = {
  notes:
    "Every party runs this with the same party files and options. It writes charter.json, cluster.json, node.yaml and data into\n" +
    "DIR, without contacting any other machine. Then compare the whole fingerprint with every other party, over a channel that\n" +
    "whoever delivered the files does not control. If the fingerprints differ, compare charter.json, and run the command again:\n" +
    "it overwrites its earlier output unless the replica has started. With the same input it only restores missing files.\n" +
    "The words of --rule are those of kv rule set. With a snapshot, it can only add a rule for a prefix without keys or rules.\n" +
    "--from-snapshot founds a new cluster after more than f replicas are lost. Every party needs the same file and a new DIR. Mode,\n" +
    "fault model, signed requests and limits are inherited, and each TTL starts again. Without --clients, no party's client gets\n" +
    "more than its old one had. The command reports what the file proves.",
  json:
    '{"directory","cluster","fingerprint","clusterId","written":"founded"|"unchanged"|"replaced","replica",' +
    '"parties":[{"replica","name","host","clientPort","peerPort","keys":{"replica","admin","client"}}],"settings","rules","warnings"}; ' +
    '--from-snapshot adds "snapshot" (as kv snapshot verify prints it), "keptClients":[{"id","name","read","write","expiresMs","propose"}],' +
    '"keptNames":[{"key","name"}]',
  examples: [
    "kv party found --dir q --quota 1GiB bob.party.json carol.party.json dave.party.json",
    "kv party found --dir q --quota 1GiB --rule pkg/=append,per-folder,shared --rule config/=joint *.party.json",
    "kv party found --dir q --no-quota --fault-model malicious --clients all bob.party.json carol.party.json dave.party.json",
    "kv party found --dir q --from-snapshot backup.qsnap --cluster cluster.json --keep *.party.json",
  ],
};

export function partyCommand(io: Io): Command {
  const party = new Command("party")
    .description("found a cluster with other parties, or add and remove parties")
    .addCommand(partyInitCommand(io))
    .addCommand(foundCommand(io))
    .addCommand(fingerprintCommand(io))
    .helpText({
      notes:
        "A party is an organisation with one replica, one administrator key and one client. Its secret keys never leave it.\n" +
        "To found a cluster, each party runs kv party init, sends its party file to all others, runs kv party found, and compares the\n" +
        "fingerprint with every other party.",
      examples: ["kv party init alice --host q.alice.example --dir q", "kv party fingerprint"],
    });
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
    .helpText({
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
    })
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
        "add --rule to that command for rules, or --from-snapshot to restore a backup",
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
    .helpText({
      notes:
        "The fingerprint covers the whole cluster file and, indirectly, charter.json. It stays the same when members change.\n" +
        "Compare all digits, over a channel that nobody else controls, such as a phone call. The command runs offline, without a key.",
      json: '{"fingerprint","clusterId"}',
      examples: ["kv party fingerprint", "kv party fingerprint --cluster cluster.json"],
    })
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

function foundCommand(io: Io): Command {
  const choice = (flags: string, text: string, choices: readonly string[]): Option =>
    new Option(flags, text).choices(choices);
  const founding = new Command("found")
    .description("found a cluster from the party files of all parties, and print its fingerprint")
    .argument("<files...>", "the other parties' files; may include your own")
    .option("--dir <dir>", "the directory that kv party init created", DEFAULT_DIRECTORY)
    .option(
      "--threshold <t>",
      "how many parties must approve a change (default: a quorum)",
      integerIn({ min: 1, max: ADMINISTRATORS_MAX }),
    )
    .addOption(
      choice(
        "--clients <rights>",
        "each party's client reads everything and writes under NAME/ (own, the default), writes everything (all), or has no rights (none); open: no access control",
        ["own", "all", "none", "open"],
      ),
    )
    .option("--quota <size>", "the default quota of each party, such as 1GiB", parseSize)
    .option("--no-quota", "let each party store any amount; several parties must choose this or --quota")
    .bytesOption(
      "--rule <prefix=rule>",
      "a rule that is in force from the start: owned, append or joint, then any of per-folder, numbered and shared, with commas; may be repeated",
      (rule, earlier = []) => [...earlier, rule],
    )
    .option("--base64", "the prefixes of --rule are in base64")
    .option(
      "--level <level>",
      "accept this lower level, which an older party file causes",
      integerIn({ min: 0, max: LEVEL_NEWEST }),
    )
    .addOption(
      choice("--mode <mode>", "bft (the default): tolerates Byzantine replicas; cft: only crashes", ["bft", "cft"]),
    )
    .option(
      "--faults <f>",
      "number of faulty replicas to tolerate (default: as many as possible, and at least 1)",
      integerIn({ min: 0, max: ADMINISTRATORS_MAX }),
    )
    .addOption(
      choice(
        "--fault-model <model>",
        "malicious: leadership rotates, slow or unfair leaders are replaced, and requests are signed (default: plain)",
        ["plain", "malicious"],
      ),
    )
    .option(
      "--rotation <k>",
      `with --fault-model malicious: number of instances per leader (${ROTATION_DEFAULT})`,
      integerIn({ min: 1, max: ROTATION_MAX }),
    )
    .option("--signed-requests", "require clients to sign every request")
    .addOption(mirroredOption());
  return addSnapshotOptions(founding)
    .helpText(FOUND_HELP)
    .action(async (files: string[], options: FoundOptions, command: Command) => {
      const { found } = await import("../party/found.ts");
      await found(io, globalsOf(command), files, options);
    });
}

function addSnapshotOptions(command: Command): Command {
  return command
    .option("--from-snapshot <file>", "restore the data from a snapshot of the cluster in --cluster")
    .option("--keep", "with --from-snapshot: keep the clients' rights and names, and the threshold")
    .option(
      "--drop-client <id>",
      "with --keep: drop this client's rights; may be repeated",
      (id, earlier: readonly string[] = []) => [...earlier, id.toLowerCase()],
    )
    .addOption(skipLeasedOption())
    .option("--stale", "with --from-snapshot: accept a *.unconfirmed file, which may lack acknowledged writes")
    .option("--unproven", "with --from-snapshot: accept a salvaged file that only one replica has signed")
    .option(
      "--former-view",
      "with --from-snapshot: accept a file whose proof relies on keys that have since been replaced",
    );
}

interface PartyOptions extends ProposeOptions {
  readonly threshold?: number;
  readonly successor?: string;
  readonly clients?: JoiningParty["clients"];
}

function partyChange(name: string, description: string, help: { notes: string; examples: string[] }): Command {
  const threshold = new Option(
    "--threshold <n>",
    "number of administrators who must sign afterwards (default: unchanged, but a threshold that equals the quorum follows the new quorum)",
  ).argParser(integerIn({ min: 1, max: ADMINISTRATORS_MAX }));
  const command = new Command(name)
    .description(description)
    .option(...ADMIN_KEY_OPTION)
    .addOption(threshold)
    .option("--dry-run", "show the steps, but do not sign them")
    .addOption(forceOption());
  const json = `{"applied":true,"steps":[{"type","title","fields"}]}; ${PROPOSED_JSON}`;
  return withPropose(command).helpText({ ...help, json });
}

function withJoining(command: Command): Command {
  const text =
    "rights of the new party's client: read everything and write under NAME/ (own) or anywhere (all), or no rights";
  return withWait(command)
    .argument("<party.json>", "the file that kv party init --join wrote for the new party")
    .addOption(new Option("--clients <rights>", text).choices(["own", "all", "none"]).default("own"));
}

const lowerCase = (word: string): string => word.toLowerCase();

function successorOption(): Option {
  return new Option("--successor <party>", "the party that will own its keys (default: they have no owner)").argParser(
    lowerCase,
  );
}

function successorCommand(io: Io): Command {
  return withJointOptions(new Command("successor"))
    .description("give the keys of a removed party to another party")
    .argument("<name>", "the removed party", lowerCase)
    .argument("[successor]", "the party that will own its keys and leases", lowerCase)
    .option("--none", "delete the party's successor, so that its keys have no owner")
    .helpText({
      notes:
        "No key is rewritten. A key counts towards the successor's quota once the successor writes it. To write them, its clients need the usual rights.",
      json: `{"applied":true,"steps":[…]}; ${PROPOSED_JSON}`,
      examples: ["kv party successor dave alice --propose"],
    })
    .action((party: string, successor: string | undefined, { none }: { readonly none?: true }, command: Command) => {
      if ((successor === undefined) === (none === undefined)) throw usageError("specify either a successor or --none");
      return submitJoint(io, command, { type: "successor", party, successor: successor ?? null });
    });
}

async function joining(path: string, clients: JoiningParty["clients"]): Promise<JoiningParty> {
  const { readParty } = await import("../party/read-party.ts");
  return { file: readParty(path).file, clients };
}

function partyChangeCommands(io: Io): Command[] {
  const add = partyChange("add", "add a party: its replica, its administrator and its client", {
    notes: JOINS,
    examples: ["kv party add erin.party.json --propose"],
  });
  const replace = partyChange("replace", "replace a party with a new one", {
    notes: `${JOINS}\n${LEAVES}`,
    examples: ["kv party replace dave erin.party.json --propose"],
  })
    .argument("<name>", "the party to remove")
    .addOption(successorOption());
  const remove = partyChange("remove", "remove a party: its replica, its administrator and its clients", {
    notes: `If too few replicas would remain for the current f, f is lowered first. If it falls to 0, this command and each approval need --force.\n${LEAVES}`,
    examples: ["kv party remove dave --propose --force", "kv party remove dave --successor alice --propose"],
  })
    .argument("<name>", "the party to remove")
    .addOption(successorOption());
  withJoining(add).action(async (path: string, { clients, threshold }: PartyOptions, command: Command) =>
    changeParties(io, command, { type: "addParty", party: await joining(path, clients), threshold }),
  );
  withJoining(replace).action(async (name: string, path: string, options: PartyOptions, command: Command) => {
    const { clients, threshold, successor } = options;
    const party = await joining(path, clients);
    await changeParties(io, command, { type: "replaceParty", name, party, threshold, successor });
  });
  remove.action((name: string, { threshold, successor }: PartyOptions, command: Command) =>
    changeParties(io, command, { type: "removeParty", name, threshold, successor }),
  );
  return [add, replace, remove, successorCommand(io)];
}

async function changeParties(io: Io, command: Command, change: ProposedChange): Promise<void> {
  const invocation = invocationOf(io, command);
  if (command.opts<PartyOptions>().clients === "none") writeErr(io, `warning: ${NO_CLIENTS_WARNING}\n`);
  await submitChange(invocation, { change, manner: "confirmed" });
}
