/**
 * The configuration of one replica: `node.yaml`, its key file and its cluster file. The server checks all three files before it starts
 * anything. protocol section 2 describes the keys.
 *
 * Every problem is reported as one `QuorateError`, and its text of one line says what to do. Unknown settings are errors. A key file that
 * other users can read is refused. A setting is taken from the first of these that has it: command line, environment (`QUORATE_LOG_LEVEL`,
 * `QUORATE_DATA_DIR`), file, default.
 */

import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { parse as parseYaml, YAMLParseError } from "yaml";
import { z } from "zod";
import { refuseReadable } from "../files/key-file-access.ts";
import { systemCause } from "../files/system-cause.ts";
import { sameBytes } from "../protocol/base/bytes.ts";
import { type ErrorCode, isRejection, QuorateError } from "../protocol/base/errors.ts";
import { BATCH_BYTES_MAX, BATCH_REQUESTS_MAX, CHECKPOINT_PERIOD, DISK_RESERVE_BYTES } from "../protocol/base/limits.ts";
import { clusterFileFrom, fileText, jsonFileText } from "../protocol/config/file-text.ts";
import { typingFault } from "../protocol/config/host-name.ts";
import { parseJoinFile } from "../protocol/config/member-file.ts";
import { keysFrom } from "../protocol/config/node-keys.ts";
import { settingFault } from "../protocol/config/setting-faults.ts";
import type { Identity, Role } from "../protocol/crypto/identity.ts";
import { nodeCrypto } from "../protocol/crypto/node.ts";
import {
  ADDRESSES_SUFFIX,
  decodeAddressFile,
  type KnownAddresses,
  reachedAt,
} from "../protocol/membership/address-list.ts";
import { type Cluster, type ClusterFile, clusterOf, firstIssue } from "../protocol/membership/cluster.ts";
import { decodeChain, VIEWS_SUFFIX } from "../protocol/membership/view-chain.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../protocol/ordering/view.ts";
import { areErased } from "./ports/erase-keys.ts";

export { prepareDirectory as prepareDataDirectory } from "../storage/directory/on-disk.ts";
export { NOT_REPORTED } from "../storage/directory/recovered.ts";
export { isLocked } from "../storage/leveldb/lock-probe.ts";

export const LOG_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

const WORKERS_MAX = 64;

const path = z.string().min(1);
/** A host name or an address at which to listen. */
const host = z
  .string()
  .min(1)
  .max(255)
  .refine((text) => typingFault(text) === null, { error: ({ input }) => typingFault(String(input)) ?? "" });

/** The fields that `node.yaml` may have. Paths in it are relative to the folder of this file. */
export const nodeFileSchema = z.strictObject({
  format: z.literal(1),
  /** The id of this replica among the members of the cluster file. */
  replica: z.int().min(0).max(65_535),
  cluster: path,
  /** The join.json of a replica that is not in the cluster file yet. It describes the member that this replica is to become. */
  join: path.optional(),
  keyFile: path,
  dataDir: path,
  /**
   * The hosts at which to listen, if they are not the host in the cluster file. This is necessary, for example, if the machine has several
   * network interfaces, or if its network translates addresses.
   */
  listen: z
    .strictObject({
      /** The host for the ports of clients and replicas. */
      host: host.optional(),
      /**
       * The host for the admin HTTP port. Without the setting `admin`, this port answers every caller, so keep it on a private interface.
       */
      adminHost: host.optional(),
    })
    .default({}),
  /** Who may read the admin port. Without this setting, everybody may, as in the first release. */
  admin: z
    .strictObject({
      /**
       * Who may read /status and /metrics without a key: only programs on this machine ("local"), or everybody who reaches the port
       * ("all").
       */
      access: z.enum(["local", "all"]).default("local"),
      /** A file with a token. Programs that send it may read /status and /metrics from other machines. */
      tokenFile: path.optional(),
    })
    .optional(),
  /** The certificate for clients that connect with `wss:`, such as pages that were loaded over https. Both files are in PEM form. */
  tls: z
    .strictObject({
      /** The certificate of this replica, followed by the intermediate certificates, if there are any. */
      certFile: path,
      /** The private key of the certificate. */
      keyFile: path,
    })
    .optional(),
  logLevel: z.enum(LOG_LEVELS).default("info"),
  /**
   * The number of worker threads that check signed and large requests of clients. With 0, signatures are checked on the thread pool of
   * Node.js. Above 0, one more thread serves the sockets of clients.
   */
  workers: z.int().min(0).max(WORKERS_MAX).default(0),
  /**
   * The time T, in milliseconds. When a request has waited for T, this replica forwards it to all replicas. After 2 T, it asks for another
   * leader.
   */
  requestTimeoutMs: z.int().min(50).max(600_000).default(1_000),
  /**
   * When fewer bytes than this are free on the disk, commands that add to the state are refused with STORAGE_FULL. 0 disables the check.
   */
  diskReserveBytes: z.int().min(0).max(Number.MAX_SAFE_INTEGER).default(DISK_RESERVE_BYTES),
  /** P, the number of instances between two checkpoints of this replica. It is at least 128. All replicas must have the same value. */
  checkpointPeriod: z.int().min(128).max(100_000_000).default(CHECKPOINT_PERIOD),
  batch: z
    .strictObject({
      /** The most requests in one batch that this replica proposes. */
      requestsMax: z.int().min(1).max(BATCH_REQUESTS_MAX).default(BATCH_REQUESTS_MAX),
      /** The most bytes in one batch that this replica proposes. A single request that is larger gets a batch of its own. */
      bytesMax: z.int().min(1_024).max(BATCH_BYTES_MAX).default(BATCH_BYTES_MAX),
    })
    .prefault({}),
});
/** The settings as `node.yaml` may contain them. Settings with a default value may be missing. */
export type NodeFile = z.input<typeof nodeFileSchema>;

/** The hosts and the ports at which one replica listens. The view contains the ports. */
export interface ListenAddresses {
  readonly host: string;
  readonly adminHost: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly adminPort: number;
}

/** The configuration of a replica, checked and with all defaults (docs/operations.md explains the settings). All paths are absolute. */
export interface ServerConfig {
  readonly file: string;
  readonly replica: ReplicaId;
  readonly member: Member;
  readonly clusterPath: string;
  readonly clusterFile: ClusterFile;
  readonly cluster: Cluster;
  /**
   * The content of the address file beside the cluster file: the list of addresses and the chain of views. Null if there is no such file.
   */
  readonly addresses: KnownAddresses | null;
  readonly keyPath: string;
  readonly identity: Identity;
  readonly dataDir: string;
  readonly listen: ListenAddresses;
  /** `listen.host` of node.yaml. If it is set, the replica listens at this host, and not at the host that the view names for it. */
  readonly listenHost: string | null;
  /** `listen.adminHost` of node.yaml. If it is set, the admin port listens there, not at the host of the other ports. */
  readonly listenAdminHost: string | null;
  /** Who may read the admin port. Null if node.yaml does not say it: then everybody may. */
  readonly admin: { readonly access: "local" | "all"; readonly token: string | null } | null;
  /** The files of the certificate for clients; null if clients connect only without TLS. */
  readonly tls: { readonly certFile: string; readonly keyFile: string } | null;
  readonly logLevel: LogLevel;
  readonly workers: number;
  readonly requestTimeoutMs: number;
  readonly diskReserveBytes: number;
  readonly checkpointPeriod: number;
  readonly batch: { readonly requestsMax: number; readonly bytesMax: number };
}

/** Settings that replace those in `node.yaml`. `flags` come from the command line, and replace those in `env`. */
export interface ConfigOverrides {
  readonly flags?: { readonly logLevel?: string; readonly dataDir?: string };
  /** The environment variables; `process.env` by default. */
  readonly env?: Readonly<Record<string, string | undefined>>;
}

/**
 * Reads and checks one replica's configuration; changes nothing on disk.
 * @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID, REPLICA_RETIRED
 */
export function loadServerConfig(file: string, overrides: ConfigOverrides = {}): ServerConfig {
  const name = resolve(file);
  const node = parseNodeFile(fileText(readConfigBytes(name, "a replica's node.yaml, as kv init writes it")), name);
  const beside = (other: string): string => resolve(dirname(name), other);
  const clusterPath = beside(node.cluster);
  const clusterFile = readClusterFile(clusterPath);
  const cluster = clusterOf(nodeCrypto, clusterFile);
  const member = memberOf(cluster.view, node.replica) ?? joining(node, { cluster, clusterPath, name, beside });
  const addresses = readAddresses(`${clusterPath}${ADDRESSES_SUFFIX}`, cluster.view);
  const keyPath = beside(node.keyFile);
  const identity = replicaIdentity(keyPath, member, clusterPath);
  const { logLevel, dataDir } = chooseSettings(node, overrides, { name, beside });
  const hosts = { listenHost: node.listen.host ?? null, listenAdminHost: node.listen.adminHost ?? null };
  return {
    file: name,
    replica: node.replica,
    member,
    clusterPath,
    clusterFile,
    cluster,
    addresses,
    keyPath,
    identity,
    dataDir,
    ...hosts,
    listen: listenOf(addresses ? reachedAt(addresses, cluster.view, member) : member, hosts),
    admin: node.admin ? { access: node.admin.access, token: tokenOf(node.admin.tokenFile, beside) } : null,
    tls: node.tls ? { certFile: beside(node.tls.certFile), keyFile: beside(node.tls.keyFile) } : null,
    logLevel,
    workers: node.workers,
    requestTimeoutMs: node.requestTimeoutMs,
    diskReserveBytes: node.diskReserveBytes,
    checkpointPeriod: node.checkpointPeriod,
    batch: node.batch,
  };
}

/**
 * Reads the token for monitoring. Its file may contain nothing else.
 * @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, KEY_FILE_PERMISSIONS
 */
function tokenOf(name: string | undefined, beside: (other: string) => string): string | null {
  if (name === undefined) return null;
  const file = beside(name);
  const token = readConfigBytes(file, "a file with a token of at least 16 characters").toString("utf8").trim();
  refuseReadable(file);
  if (/^[\x21-\x7e]{16,1024}$/.test(token)) return token;
  throw invalid(
    file,
    "must hold one token of 16 to 1024 letters, digits or signs; make one with: openssl rand -hex 32",
  );
}

/** Returns the hosts and ports at which a replica listens. The first argument is the entry of this replica in the view. */
export function listenOf(
  { host: announced, clientPort, peerPort, adminPort }: Member,
  { listenHost, listenAdminHost }: Pick<ServerConfig, "listenHost" | "listenAdminHost">,
): ListenAddresses {
  const host = listenHost ?? announced;
  return { host, adminHost: listenAdminHost ?? host, clientPort, peerPort, adminPort };
}

/**
 * Reads the list of addresses. If the file exists, but administrators of this cluster did not sign it, the start fails. Without the list,
 * the replica might listen at an old address, where no other replica looks for it.
 * @throws QuorateError CONFIG_INVALID
 */
function readAddresses(file: string, genesis: View): KnownAddresses | null {
  if (!existsSync(file)) return null;
  const known = decodeAddressFile(
    nodeCrypto,
    genesis,
    readConfigBytes(file, "the list that kv view set-addresses wrote"),
  );
  if (!isRejection(known)) return known;
  throw invalid(file, "no list of addresses that this cluster's administrators signed; copy it anew, or remove it");
}

/** The newest view that the files beside the cluster file prove. A running replica learns of views from the others instead. */
export function newestViewBeside({ cluster, clusterPath, addresses }: ServerConfig): View {
  const file = `${clusterPath}${VIEWS_SUFFIX}`;
  const listed = addresses?.chain.newest ?? cluster.view;
  if (!existsSync(file)) return listed;
  const chain = decodeChain(nodeCrypto, cluster.view, readConfigBytes(file, "the views that kv has followed"));
  return isRejection(chain) || chain.newest.id < listed.id ? listed : chain.newest;
}

/** Returns the member that this replica is to become, from its join.json. Only a replica that is not in the cluster file needs this. */
function joining(
  node: z.output<typeof nodeFileSchema>,
  at: { cluster: Cluster; clusterPath: string; name: string; beside: (other: string) => string },
): Member {
  const { cluster, clusterPath, name, beside } = at;
  if (node.join === undefined) {
    const ids = cluster.view.members.map(({ id }) => id).join(", ");
    throw invalid(name, `replica: ${node.replica} is no member of ${clusterPath}, which has ${ids}`);
  }
  const file = beside(node.join);
  const joins = parseJoinFile(
    jsonFileText(readConfigBytes(file, "the join.json that kv init --join wrote"), (why) => invalid(file, why)),
    file,
  );
  if (joins.cluster !== cluster.id) throw invalid(file, `it is for another cluster than ${clusterPath}`);
  if (joins.member.id !== node.replica) throw invalid(name, `replica: ${node.replica} is not the one of ${file}`);
  return joins.member;
}

/**
 * Parses the text of a `node.yaml`.
 * @throws QuorateError CONFIG_INVALID naming the line or the setting.
 */
export function parseNodeFile(text: string, name: string): z.output<typeof nodeFileSchema> {
  // YAML treats a non-breaking space as a part of the name or the value beside it. In a path, nobody would notice it.
  const space = text.split("\n").findIndex((line) => /^[^#]*\u00a0/.test(line));
  if (space >= 0) throw invalid(name, `line ${space + 1} has a non-breaking space; type a plain one`);
  let value: unknown;
  try {
    value = parseYaml(text, { schema: "core", uniqueKeys: true, maxAliasCount: 0 });
  } catch (cause) {
    const line = cause instanceof YAMLParseError ? cause.linePos?.[0].line : undefined;
    const why = cause instanceof Error ? (cause.message.split("\n")[0] ?? "") : "unreadable";
    const place = line === undefined || why.includes("at line") ? "" : ` at line ${line}`;
    throw invalid(name, `not YAML: ${why.replace(/:$/, "")}${place}`, cause);
  }
  if (JSON.stringify(value).includes("\ufffd")) throw invalid(name, "a setting is not UTF-8; save the file as UTF-8");
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw invalid(name, "must hold settings such as `replica: 0`; kv init writes a complete one");
  }
  const parsed = nodeFileSchema.safeParse(value, { error: settingFault });
  if (!parsed.success) throw invalid(name, firstIssue(parsed.error));
  return parsed.data;
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID */
export function readClusterFile(file: string): ClusterFile {
  const clusterFile = clusterFileFrom(readConfigBytes(file, "the cluster.json that kv init wrote"), file);
  clusterOf(nodeCrypto, clusterFile);
  return clusterFile;
}

/**
 * Reads a key file of the given role. Refuses a file that other users can read.
 * @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID
 */
export function readKeyFile(file: string, role: Role): Identity {
  let bytes: Uint8Array;
  try {
    if (!statSync(file).isFile()) {
      const why = `${file} is not a file; name the key file that kv init wrote`;
      throw new QuorateError("KEY_FILE_UNREADABLE", why, { file });
    }
    refuseReadable(file);
    bytes = readFileSync(file);
  } catch (cause) {
    throw cause instanceof QuorateError ? cause : unreadableKey(file, cause);
  }
  const key = keysFrom(bytes, file);
  if (key.role !== role) {
    const why = `${file} holds the keys of role ${key.role}; name a key file of role ${role}`;
    throw new QuorateError("KEY_FILE_INVALID", why, { file });
  }
  return key.identity;
}

/**
 * The suffix of a marker file beside a key file. The marker says that the keys do not belong to the view in the cluster file, but to a
 * later view. When this replica knows that later view, it compares the keys in the key file with the keys in that view.
 */
export const ROTATED_SUFFIX = ".rotated";

function replicaIdentity(keyPath: string, member: Member, clusterPath: string): Identity {
  refuseRetired(keyPath, member.id);
  const identity = readKeyFile(keyPath, "replica");
  if (existsSync(`${keyPath}${ROTATED_SUFFIX}`)) return identity;
  if (!sameBytes(identity.signKey, member.signKey) || !sameBytes(identity.boxKey, member.boxKey)) {
    const why = `its public keys are not those of replica ${member.id} in ${clusterPath}; use the key of that replica`;
    throw new QuorateError("KEY_FILE_INVALID", `${keyPath}: ${why}`, { file: keyPath, replica: member.id });
  }
  return identity;
}

/** @throws QuorateError REPLICA_RETIRED */
function refuseRetired(keyPath: string, replica: ReplicaId): void {
  if (!areErased(keyPath)) return;
  const why = `replica ${replica} was removed from the cluster and its keys ${keyPath} were erased; its id is never used again`;
  const todo = "make a new replica, with an id of its own: kv init --join";
  throw new QuorateError("REPLICA_RETIRED", `${why}; ${todo}`, { file: keyPath, replica });
}

function chooseSettings(
  node: { logLevel: LogLevel; dataDir: string },
  overrides: ConfigOverrides,
  file: { name: string; beside: (other: string) => string },
): { logLevel: LogLevel; dataDir: string } {
  const { flags = {}, env = process.env } = overrides;
  const level = flags.logLevel ?? env.QUORATE_LOG_LEVEL ?? node.logLevel;
  const logLevel = LOG_LEVELS.find((known) => known === level);
  if (!logLevel) {
    const source = flags.logLevel === undefined ? "QUORATE_LOG_LEVEL" : "--log-level";
    throw new QuorateError("CONFIG_INVALID", `${source}: "${level}" is not one of ${LOG_LEVELS.join(", ")}`);
  }
  const outside = flags.dataDir ?? env.QUORATE_DATA_DIR;
  if (outside === "")
    throw new QuorateError("CONFIG_INVALID", "QUORATE_DATA_DIR is empty; unset it or name a directory");
  return { logLevel, dataDir: outside === undefined ? file.beside(node.dataDir) : resolve(outside) };
}

function unreadableKey(file: string, cause: unknown): QuorateError {
  const { code } = cause as NodeJS.ErrnoException;
  const why =
    code === "ENOENT" || code === "ENOTDIR"
      ? "does not exist; kv init and kv client-key write key files"
      : `cannot be read ${systemCause(cause)}`;
  return new QuorateError("KEY_FILE_UNREADABLE", `key file ${file} ${why}`, { file, errno: code }, cause);
}

function readConfigBytes(file: string, expected: string): Buffer {
  try {
    return readFileSync(file);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const missing = code === "ENOENT" || code === "ENOTDIR";
    const [errorCode, why]: [ErrorCode, string] = missing
      ? ["CONFIG_MISSING", `does not exist; name ${expected}`]
      : ["CONFIG_INVALID", `cannot be read ${systemCause(cause)}`];
    throw new QuorateError(errorCode, `${file} ${why}`, { file, errno: code }, cause);
  }
}

function invalid(name: string, why: string, cause?: unknown): QuorateError {
  return new QuorateError("CONFIG_INVALID", `${name}: ${why}`, { name }, cause);
}
