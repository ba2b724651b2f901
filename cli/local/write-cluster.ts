/**
 * Writes the files of a new cluster (protocol section 2), all or none: cluster.json (public), admin.key, client.key,
 * and for each replica node.yaml, replica.key and a data directory. Key files have mode 0600.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { chmod, constants, copyFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { syncPath } from "../../platform/sync.ts";
import { type Digest, hex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { CLIENTS_DEFAULT, REPLICAS_MAX } from "../../protocol/base/limits.ts";
import { clientIdOf, type Identity, keyFileText, newIdentity, type Role } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type ClusterFile, type ClusterOrigin, clusterFileText, clusterOf } from "../../protocol/membership/cluster.ts";
import { type FaultModel, faultsTolerated, type Mode, ROTATION_DEFAULT } from "../../protocol/ordering/view.ts";
import { prepareDataDirectory } from "../../server/config.ts";
import { foundingUpgradesText, UPGRADES_FILE } from "../../server/process/founding-upgrades.ts";
import { SNAPSHOT_FILE } from "../../server/snapshot/file.ts";
import { writeDirectory } from "./new-directory.ts";
import { nodeFileText } from "./node-file.ts";

const PORT_MAX = 65_535;
const PORTS_PER_REPLICA = 10;

export interface NewCluster {
  readonly directory: string;
  readonly replicas: number;
  /** "bft" by default. */
  readonly mode?: Mode;
  /** One host for all replicas, or one for each. */
  readonly hosts: readonly string[];
  readonly basePort: number;
  /** By default each replica gets different ports. */
  readonly samePorts?: boolean;
  /** "open" accepts every client, for development; "listed" only the new client.key. */
  readonly clients: "open" | "listed";
  readonly maxClients?: number | undefined;
  readonly signedRequests: boolean;
  /** "plain" by default; "malicious" requires signed requests. */
  readonly faultModel?: FaultModel;
  /** The number of instances after which the leader rotates, in the malicious fault model. */
  readonly rotation?: number;
  /** A verified snapshot that gives the cluster its initial state. */
  readonly origin?: NewOrigin | null;
  /** The newest level by default. */
  readonly level?: number | undefined;
  readonly mirrored?: readonly string[] | undefined;
  /** The last check before the directory is created; if it throws, no files are left. */
  readonly accept?: ((file: ClusterFile) => Promise<void>) | undefined;
}

export interface NewOrigin {
  readonly file: string;
  readonly origin: ClusterOrigin;
  readonly level: number;
}

/** @throws QuorateError DIRECTORY_EXISTS, INVALID_ARGUMENT (sizes, hosts, ports), CONFIG_INVALID */
export async function writeCluster(options: NewCluster): Promise<ClusterFile> {
  checkSizes(options);
  return await writeDirectory(options.directory, async (staging) => {
    const file = await writeFiles(staging, options);
    await options.accept?.(file);
    return file;
  });
}

/** @throws QuorateError INVALID_ARGUMENT */
function checkSizes(options: NewCluster): void {
  const { replicas, hosts, basePort, faultModel, rotation, origin, level } = options;
  const wrong = (why: string): QuorateError => new QuorateError("INVALID_ARGUMENT", why);
  if (origin && level !== undefined && level < origin.level) {
    throw wrong(`--level ${level}: the snapshot is at level ${origin.level}, and a level cannot be lowered`);
  }
  if (rotation !== undefined && faultModel !== "malicious") {
    throw wrong("--rotation can be used only with --fault-model malicious");
  }
  if (replicas < 1 || replicas > REPLICAS_MAX) throw wrong(`--replicas must be from 1 to ${REPLICAS_MAX}`);
  if (hosts.length !== 1 && hosts.length !== replicas) {
    throw wrong(`--host names ${hosts.length} hosts for ${replicas} replicas; specify one host, or one per replica`);
  }
  for (const host of hosts) {
    if (!/^[\w.:-]{1,255}$/.test(host)) throw wrong(`--host: "${host}" is not a host name or address`);
  }
  if (options.samePorts && new Set(hosts.map((host) => host.toLowerCase())).size < replicas) {
    throw wrong(`--same-ports needs a separate host for each replica; specify ${replicas} different ones with --host`);
  }
  const last = firstPortOf(options, replicas - 1) + 2;
  if (last > PORT_MAX) {
    const highest = PORT_MAX - (last - basePort);
    throw wrong(`--base-port ${basePort} would need port ${last}; for ${replicas} replicas the maximum is ${highest}`);
  }
}

function firstPortOf({ basePort, samePorts }: NewCluster, replica: number): number {
  return samePorts ? basePort : basePort + PORTS_PER_REPLICA * replica;
}

async function writeFiles(directory: string, options: NewCluster): Promise<ClusterFile> {
  const replicas = Array.from({ length: options.replicas }, () => newIdentity(nodeCrypto));
  const administrator = newIdentity(nodeCrypto);
  const client = newIdentity(nodeCrypto);
  const file = clusterFileOf(options, { replicas, administrator, client });
  const cluster = clusterOf(nodeCrypto, file);
  const from = options.origin?.level ?? FOUNDING_LEVEL;
  const to = options.level ?? LEVEL_NEWEST;
  const upgrades = from < to ? foundingUpgradesText(nodeCrypto, { cluster, administrator, from, to }) : null;
  writeFileSync(join(directory, "cluster.json"), clusterFileText(file), { mode: 0o644 });
  writeKey(join(directory, "admin.key"), "admin", administrator);
  writeKey(join(directory, "client.key"), "client", client);
  for (const [replica, identity] of replicas.entries()) {
    const home = join(directory, `replica-${replica}`);
    mkdirSync(home, { mode: 0o700 });
    const place = { replica, cluster: "../cluster.json" };
    const text = nodeFileText("One replica of a Quorate cluster", place, options.mirrored);
    writeFileSync(join(home, "node.yaml"), text, { mode: 0o600 });
    writeKey(join(home, "replica.key"), "replica", identity);
    const data = join(home, "data");
    await prepareDataDirectory({ directory: data, clusterId: file.clusterId });
    if (upgrades) writeFileSync(join(data, UPGRADES_FILE), upgrades, { mode: 0o600 });
    if (options.origin) await placeSnapshot(options.origin.file, join(data, SNAPSHOT_FILE));
  }
  return file;
}

/** Each replica gets its own copy, so that a damaged file affects only one. Copies share blocks where they can. */
export async function placeSnapshot(file: string, target: string): Promise<void> {
  await copyFile(file, target, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
  await chmod(target, 0o600);
  await syncPath(target);
  await syncPath(dirname(target));
}

function writeKey(path: string, role: Role, identity: Identity): void {
  writeFileSync(path, keyFileText(role, identity), { mode: 0o600, flag: "wx" });
}

function clusterFileOf(
  options: NewCluster,
  keys: { replicas: readonly Identity[]; administrator: Identity; client: Identity },
): ClusterFile {
  const { replicas, hosts, mode = "bft" } = options;
  const id = latin1(nodeCrypto.random(32)) as Digest;
  return {
    format: 1,
    clusterId: hex(id),
    mode,
    f: faultsTolerated({ n: replicas, mode }),
    members: keys.replicas.map((identity, replica) => ({
      id: replica,
      host: hosts[hosts.length === 1 ? 0 : replica] as string,
      clientPort: firstPortOf(options, replica),
      peerPort: firstPortOf(options, replica) + 1,
      adminPort: firstPortOf(options, replica) + 2,
      signKey: hex(identity.signKey),
      boxKey: hex(identity.boxKey),
    })),
    administrators: [hex(keys.administrator.signKey)],
    clients: options.clients === "open" ? "open" : [hex(clientIdOf(nodeCrypto, keys.client))],
    signedRequests: options.signedRequests,
    ...(options.faultModel === "malicious"
      ? { faultModel: "malicious", rotation: options.rotation ?? ROTATION_DEFAULT }
      : {}),
    maxClients: options.maxClients ?? CLIENTS_DEFAULT,
    ...(options.origin ? { origin: options.origin.origin } : {}),
  };
}
