/** `kv init`: writes the files of a new cluster, of one joining replica (--join), or a replica's next keys. */

import { join } from "node:path";
import { Option } from "commander";
import { knownView } from "../../client/files/known-cluster.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import { shellPath } from "../../protocol/config/shell-words.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type ClusterFile, revisionOffsetAt, rotationOf } from "../../protocol/membership/cluster.ts";
import {
  type FaultModel,
  type Mode,
  quorumOf,
  ROTATION_DEFAULT,
  ROTATION_MAX,
  type View,
} from "../../protocol/ordering/view.ts";
import { followViews } from "../cluster/follow.ts";
import { modeText } from "../cluster/status-text.ts";
import { Command } from "../input/command.ts";
import { chooseCluster, DEFAULT_DIRECTORY, type Globals, globalsOf, requireFormat } from "../input/globals.ts";
import { parseHost } from "../input/hosts.ts";
import { mirroredOption, refuseUnmirrorable } from "../input/mirrored.ts";
import { integerIn } from "../input/numbers.ts";
import { programWord, sameCluster } from "../input/pasted.ts";
import { type Protection, skipLeasedOption, withoutOption } from "../input/protections.ts";
import { anyClusterOption, trustedCluster } from "../input/trust.ts";
import { chooseReplicaId } from "../local/member-place.ts";
import type { NewOrigin } from "../local/write-cluster.ts";
import type { Accepted } from "../snapshot/foundable.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";

export interface InitOptions {
  readonly replicas?: number;
  readonly mode: Mode;
  readonly dir: string;
  readonly host: string;
  readonly basePort: number;
  readonly samePorts?: true;
  readonly clients: "open" | "listed";
  readonly maxClients?: number;
  readonly signedRequests?: true;
  readonly faultModel?: FaultModel;
  readonly rotation?: number;
  readonly fromSnapshot?: string;
  readonly level?: number;
  readonly mirrored?: readonly string[];
}

/** The smallest number of replicas that tolerates one fault. */
const REPLICAS_DEFAULT: Readonly<Record<Mode, number>> = { bft: 4, cft: 3 };

interface InitCommandOptions extends InitOptions, Accepted {
  readonly without?: readonly Protection[];
  readonly anyCluster?: true;
  readonly join?: true;
  readonly id?: number;
  readonly replaces?: number;
  readonly rotateKey?: string | true;
}

/** Options that apply only to a new cluster; a joining replica inherits them. */
const FOUNDING_OPTIONS = [
  "mode",
  "replicas",
  "faultModel",
  "rotation",
  "clients",
  "signedRequests",
  "samePorts",
  "fromSnapshot",
  "level",
] as const;

export function addClusterOptions(command: Command): Command {
  return command
    .addOption(
      new Option("--mode <mode>", "bft: tolerates Byzantine (arbitrarily faulty) replicas; cft: tolerates only crashes")
        .choices(["bft", "cft"])
        .default("bft"),
    )
    .option(
      "--replicas <n>",
      "number of replicas; tolerating f faults takes 3f+1 in bft mode and 2f+1 in cft mode (default: 4 in bft, 3 in cft)",
      integerIn({ min: 1, max: 64 }),
    )
    .addOption(new Option("--dir <dir>", "directory to create").default(DEFAULT_DIRECTORY))
    .option(
      "--base-port <port>",
      "replica N uses this port + 10N for clients, the next port for peers, and the one after that for admin HTTP",
      integerIn({ min: 1, max: 65_533 }),
      7_000,
    )
    .addOption(
      new Option(
        "--fault-model <model>",
        "malicious: leadership rotates, slow or unfair leaders are replaced, and requests are signed",
      )
        .choices(["plain", "malicious"])
        .default("plain"),
    )
    .option(
      "--rotation <k>",
      `with --fault-model malicious: number of instances per leader (${ROTATION_DEFAULT})`,
      integerIn({ min: 1, max: ROTATION_MAX }),
    )
    .addOption(
      // For tests, which need clusters at the levels of stored data.
      new Option("--level <level>", "the cluster's level")
        .argParser(integerIn({ min: 0, max: LEVEL_NEWEST }))
        .hideHelp(),
    )
    .addOption(
      new Option(
        "--clients <who>",
        "listed: only the new client.key and clients with a grant have rights; open: anyone may read and write everything",
      )
        .choices(["open", "listed"])
        .default("listed"),
    )
    .addOption(mirroredOption());
}

const HELP = {
  notes:
    "The command writes DIR/cluster.json (public), DIR/admin.key and DIR/client.key. For each replica it writes node.yaml,\n" +
    "replica.key and data into DIR/replica-N. For several hosts, copy cluster.json and one replica-N directory to each.\n" +
    "--from-snapshot verifies the file and copies it into every data directory. Each kv-server verifies its copy again at its first\n" +
    "start. Keys, values and revisions are preserved; the store's revision jumps ahead; clients open new sessions. With\n" +
    "--cluster (or $KV_CLUSTER) the snapshot must belong to that cluster.\n" +
    "With --any-cluster the command trusts the cluster file inside the snapshot, so compare the cluster id that it\n" +
    "prints. The fault model, signed requests, f, the client limit, the retention and the encryption requirement are inherited;\n" +
    "clients' rights are not. Each TTL starts again, and the keys of locks and elections are left out.\n" +
    "Parties that do not trust each other use kv party instead.\n" +
    "--join writes DIR/join.json (public), node.yaml, replica.key and data. Run it on the host of the new replica, start kv-server\n" +
    "there, and give join.json to an administrator. --base-port is then this replica's client port. The command rejects ids that\n" +
    "were used before and ports used by another replica on this host, if it knows about them.\n" +
    "--rotate-key writes rotate.json (public) and replica.key.next next to the given node.yaml.",
  json:
    '{"directory","mode":"bft","replicas":4,"f":1,"quorum":3,"cluster":"DIR/cluster.json"}; --from-snapshot adds ' +
    '"origin":{"clusterId","root","instance","snapshot","revisionOffset"}. With --join {"directory","replica","join"}, with ' +
    '--rotate-key {"replica","keyFile","rotation"}',
  examples: [
    "kv init --replicas 4 --dir demo",
    "kv init --mode cft --replicas 3",
    "kv init --dir prod --host 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4",
    "kv init --dir wary --fault-model malicious",
    "kv init --dir public --mirrored pub/",
    "kv init --dir restored --from-snapshot backup.qsnap --cluster cluster.json",
    "kv init --join --cluster cluster.json --dir replica-4 --host 10.0.0.5 --base-port 7000",
    "kv init --rotate-key replica-2/node.yaml",
  ],
};

export function initCommand(io: Io): Command {
  return addClusterOptions(new Command("init").description("create the configuration and keys for a new cluster"))
    .option(
      "--host <hosts>",
      "one host for all replicas, or a comma-separated list with one host per replica",
      (hosts) => hosts.split(",").map(parseHost).join(","),
      "127.0.0.1",
    )
    .option(
      "--same-ports",
      "use the same three ports, starting at --base-port, for every replica; each replica needs its own host",
    )
    .option("--signed-requests", "require clients to sign every request")
    .option("--from-snapshot <file>", "restore the data from a file written by kv snapshot save or salvage")
    .option("--stale", "with --from-snapshot: accept a *.unconfirmed file, which may lack acknowledged writes")
    .option("--unproven", "with --from-snapshot: accept a salvaged file that only one replica has signed")
    .addOption(withoutOption())
    .addOption(skipLeasedOption())
    .option(
      "--former-view",
      "with --from-snapshot: accept a file whose proof relies on keys that have since been replaced",
    )
    .addOption(anyClusterOption("snapshot"))
    .option("--join", "create the files for a new replica of the cluster in --cluster; then add it with kv view add")
    .option(
      "--id <id>",
      "with --join: id of the new replica (default: the next unused id, according to the local files)",
      integerIn({ min: 0, max: 65_535 }),
    )
    .option(
      "--replaces <id>",
      "with --join: id of the replica that the new one will replace (kv view replace); it may use the same address",
      integerIn({ min: 0, max: 65_535 }),
    )
    .option(
      "--rotate-key [node.yaml]",
      "create new keys for this replica, or for the one configured by QUORATE_ variables; then activate them with kv view rotate-key",
    )
    .helpText(HELP)
    .action(async (options: InitCommandOptions, command: Command) => {
      const format = requireFormat(globalsOf(command), ["simple", "json"]);
      refuseMixed(options, command);
      if (options.join) return await prepareMember(io, { globals: globalsOf(command), options, format });
      if (options.rotateKey !== undefined) return await prepareKeys(io, globalsOf(command), options.rotateKey);
      const { fromSnapshot } = options;
      const { withSnapshotFile } = await import("../snapshot/source.ts");
      const file = await (fromSnapshot === undefined
        ? createCluster(options)
        : withSnapshotFile(io, fromSnapshot, (path) =>
            restoreCluster(io, { file: fromSnapshot, path }, options, command),
          ));
      const sizes = sizesOf(file);
      const { mode, n, f, quorum } = sizes;
      if (format === "json") {
        const cluster = join(options.dir, "cluster.json");
        const { origin } = file;
        const created = { directory: options.dir, mode, replicas: n, f, quorum, cluster, origin };
        await writeOut(io, `${JSON.stringify(created)}\n`);
      } else {
        await writeOut(io, createdText(io, options.dir, sizes));
      }
      if (f === 0) writeErr(io, `kv: warning: ${toleranceWarning(sizes)}\n`);
    });
}

/** @throws CommandExit (usage) */
function refuseMixed(options: InitCommandOptions, command: Command): void {
  const { join, rotateKey, id, replaces, unproven, formerView, anyCluster, fromSnapshot } = options;
  if (join && rotateKey !== undefined) throw usageError("--join and --rotate-key cannot be used together");
  if (id !== undefined && !join) throw usageError("--id can be used only with --join");
  if (replaces !== undefined && !join) throw usageError("--replaces can be used only with --join");
  if ((options.without || options.leasedKeys) && fromSnapshot === undefined)
    throw usageError("--leased-keys and --without can be used only with --from-snapshot");
  if ((unproven || formerView || anyCluster) && fromSnapshot === undefined)
    throw usageError("--unproven, --former-view and --any-cluster can be used only with --from-snapshot");
  if (options.mirrored && rotateKey !== undefined)
    throw usageError("--mirrored and --rotate-key cannot be used together");
  if (!join && rotateKey === undefined) return;
  const founding = FOUNDING_OPTIONS.find((name) => command.getOptionValueSource(name) === "cli");
  if (founding === undefined) return;
  const flag = command.options.find((option) => option.attributeName() === founding)?.long ?? founding;
  const other = join ? "--join" : "--rotate-key";
  throw usageError(`${flag} is for a new cluster, but ${other} is for an existing one; omit one of them`);
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, DIRECTORY_EXISTS, INVALID_ARGUMENT; CommandExit (usage) */
async function prepareMember(
  io: Io,
  { globals, options, format }: { globals: Globals; options: InitCommandOptions; format: "simple" | "json" },
): Promise<void> {
  const { writeMember, JOIN_FILE } = await import("../local/write-member.ts");
  const { PARTY_LISTEN } = await import("../party/write-party.ts");
  const { isChartered } = await import("../../protocol/governance/charter.ts");
  const choice = chooseCluster(globals);
  const { dir, host, basePort, replaces } = options;
  const address = { host, clientPort: basePort, peerPort: basePort + 1, adminPort: basePort + 2 };
  refuseUnmirrorable(options.mirrored, choice.file.mode);
  await followViews(globals, io, choice);
  const id = chooseReplicaId(await knownView(choice), { id: options.id, address, replaces });
  const listen = isChartered(choice.file) ? PARTY_LISTEN : undefined;
  await writeMember({ directory: dir, clusterFile: choice.file, id, address, mirrored: options.mirrored, listen });
  const file = join(dir, JOIN_FILE);
  if (format === "json") return await writeOut(io, `${JSON.stringify({ directory: dir, replica: id, join: file })}\n`);
  const change = replaces === undefined ? "add" : `replace ${replaces}`;
  const steps = [
    `  ${programWord("kv-server", io)} --config ${shellPath(join(dir, "node.yaml"))}`,
    "then, as an administrator:",
    `  ${programWord("kv", io)} view ${change} ${shellPath(file)}${sameCluster(globals)}`,
    "",
  ];
  await writeOut(
    io,
    [`created ${dir}: replica ${id} at ${hostPort(host, basePort)}`, "start it here:", ...steps].join("\n"),
  );
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, INVALID_ARGUMENT */
async function prepareKeys(io: Io, globals: Globals, nodeFile: string | true): Promise<void> {
  const { KEEP_NEXT_KEYS, writeNextKeys } = await import("../local/write-member.ts");
  const { replica, keyFile, rotationFile } = writeNextKeys(nodeFile === true ? null : nodeFile, io.env);
  if (globals.output === "json") {
    return await writeOut(io, `${JSON.stringify({ replica, keyFile, rotation: rotationFile })}\n`);
  }
  const rotate = `  ${programWord("kv", io)} view rotate-key ${shellPath(rotationFile)}${sameCluster(globals)}`;
  const steps = ["then, as an administrator:", rotate, ""];
  await writeOut(io, [`created ${keyFile}: the next keys of replica ${replica}`, KEEP_NEXT_KEYS, ...steps].join("\n"));
}

/**
 * @throws CommandExit; QuorateError SNAPSHOT_INVALID (also for another cluster than the named one), CONFIG_MISSING,
 *   CONFIG_INVALID
 */
async function restoreCluster(
  io: Io,
  { file, path }: { readonly file: string; readonly path: string },
  options: InitCommandOptions,
  command: Command,
): Promise<ClusterFile> {
  const { foundable } = await import("../snapshot/foundable.ts");
  const { restoredSettings } = await import("../snapshot/restored-settings.ts");
  const { warningsText } = await import("../snapshot/text.ts");
  const { markedRoot } = await import("../../server/snapshot/kept-mark.ts");
  const old = await foundable(io, { file, path, old: trustedCluster(globalsOf(command), file, options) }, options);
  const { clusterFile, standing, instance, root, sha256, level } = old.summary;
  const kind = standing === "unproven" ? "an unproven" : "a valid";
  writeErr(io, `kv: ${file} is ${kind} snapshot of cluster id ${clusterFile.clusterId} at instance ${instance}\n`);
  writeErr(io, warningsText(file, old.summary, old.known));
  const given = <K extends "clients" | "faultModel">(name: K): InitOptions[K] | undefined =>
    command.getOptionValueSource(name) === "cli" ? options[name] : undefined;
  const { mode, replicas, rotation, without } = options;
  const chosen = { mode, replicas, rotation, without, clients: given("clients"), faultModel: given("faultModel") };
  const restored = restoredSettings(old, chosen);
  const from = { clusterId: clusterFile.clusterId, root: hex(root), instance, snapshot: hex(sha256) };
  const origin = {
    file: path,
    level,
    origin: {
      ...from,
      revisionOffset: revisionOffsetAt(Date.now(), old.summary.revision),
      root: markedRoot(nodeCrypto, from, restored.keeps),
    },
  } as const;
  const created = await createCluster({ ...options, ...restored.options }, origin);
  for (const line of restored.lines) writeErr(io, `kv: ${line}\n`);
  return created;
}

/** @throws QuorateError DIRECTORY_EXISTS, INVALID_ARGUMENT */
export async function createCluster(
  options: InitOptions,
  origin: NewOrigin | null = null,
  accept?: (file: ClusterFile) => Promise<void>,
): Promise<ClusterFile> {
  refuseUnmirrorable(options.mirrored, options.mode);
  const { writeCluster } = await import("../local/write-cluster.ts");
  return await writeCluster({
    ...options,
    directory: options.dir,
    replicas: options.replicas ?? REPLICAS_DEFAULT[options.mode],
    hosts: options.host.split(","),
    signedRequests: options.signedRequests === true || options.faultModel === "malicious",
    origin,
    accept,
  });
}

type Sizes = Pick<View, "mode" | "n" | "f" | "quorum" | "rotation">;

export function sizesOf(file: ClusterFile): Sizes {
  const n = file.members.length;
  const { f, mode } = file;
  return { mode, n, f, quorum: quorumOf({ n, f, mode }), rotation: rotationOf(file) };
}

export function toleranceWarning({ mode, n }: Pick<Sizes, "mode" | "n">): string {
  return `${n} replicas cannot tolerate any faults (f=0); use --replicas ${REPLICAS_DEFAULT[mode]} or more to tolerate a faulty one`;
}

export function sizesText(sizes: Sizes): string {
  const { n, f, quorum } = sizes;
  return `n=${n} f=${f} quorum=${quorum} ${modeText(sizes)}`;
}

function createdText(io: Io, directory: string, sizes: Sizes): string {
  const server = programWord("kv-server", io);
  const first = Array.from(
    { length: sizes.n },
    (_, replica) => `  ${server} --config ${shellPath(join(directory, `replica-${replica}`, "node.yaml"))}`,
  );
  return [
    `created ${directory}: ${sizesText(sizes)}`,
    "start each replica, on its host:",
    ...first,
    "then:",
    `  ${programWord("kv", io)} --cluster ${shellPath(join(directory, "cluster.json"))} status`,
    "",
  ].join("\n");
}
