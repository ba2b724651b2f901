/**
 * Reads and checks the configuration of one replica before anything starts: `node.yaml`, its key file (protocol section
 * 2) and its cluster file.
 *
 * Every problem is one `QuorateError`, whose one line says what to do. Unknown settings are errors, and so is a key
 * file that other users can read. Precedence: command line, environment variable, file, default.
 */

import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { parse as parseYaml, YAMLParseError } from "yaml";
import { z } from "zod";
import { defaultWorkers } from "../platform/default-workers.ts";
import { readVariable } from "../platform/environment.ts";
import { refuseReadable } from "../platform/key-file-access.ts";
import { tildeFault } from "../platform/path-mistakes.ts";
import { systemCause } from "../platform/system-cause.ts";
import { usableCores } from "../platform/usable-cores.ts";
import { type ErrorCode, isRejection, QuorateError } from "../protocol/base/errors.ts";
import { firstIssue } from "../protocol/base/json-schemas.ts";
import { BATCH_BYTES_MAX, BATCH_REQUESTS_MAX, CHECKPOINT_PERIOD, DISK_RESERVE_BYTES } from "../protocol/base/limits.ts";
import { clusterFileFrom, fileText, jsonFileText, refuseKeyAsPath } from "../protocol/config/file-text.ts";
import { typingFault } from "../protocol/config/host-name.ts";
import { quoted, settingFault } from "../protocol/config/json-text.ts";
import { parseJoinFile } from "../protocol/config/member-file.ts";
import { MIRRORED_NEEDS_BFT, mirroredFault } from "../protocol/config/mirrored.ts";
import { keysFrom } from "../protocol/config/node-keys.ts";
import {
  type Environment,
  settingsOf,
  unknownVariables,
  valueFrom,
  variableOf,
  withSetting,
} from "../protocol/config/setting-variables.ts";
import { variableFault } from "../protocol/config/variable-text.ts";
import { type Identity, type Role, sameKeys } from "../protocol/crypto/identity.ts";
import { nodeCrypto } from "../protocol/crypto/node.ts";
import {
  ADDRESSES_SUFFIX,
  decodeAddressFile,
  type KnownAddresses,
  reachedAt,
} from "../protocol/membership/address-list.ts";
import { type Cluster, type ClusterFile, clusterOf } from "../protocol/membership/cluster.ts";
import { decodeChain, VIEWS_SUFFIX } from "../protocol/membership/view-chain.ts";
import { BANDWIDTH_MBIT_MIN } from "../protocol/ordering/progress.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../protocol/ordering/view.ts";
import { FOUNDING_MARKER } from "../storage/directory/on-disk.ts";
import { areErased } from "./ports/erase-keys.ts";

export { FOUNDING_MARKER, prepareDirectory as prepareDataDirectory } from "../storage/directory/on-disk.ts";
export { NOT_REPORTED } from "../storage/directory/recovered.ts";
export { isLocked } from "../storage/leveldb/lock-probe.ts";

export const LOG_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

const WORKERS_MAX = 64;

const path = z.string().min(1);
const host = z
  .string()
  .min(1)
  .max(255)
  .refine((text) => typingFault(text) === null, { error: ({ input }) => typingFault(String(input)) ?? "" });

/** The fields of `node.yaml`. Paths are relative to its directory. */
export const nodeFileSchema = z.strictObject({
  format: z.literal(1),
  /** The id of this replica among the members of the cluster file. */
  replica: z.int().min(0).max(65_535),
  cluster: path,
  /** The path of join.json, for a replica that is not in the cluster file. It describes the future member. */
  join: path.optional(),
  keyFile: path,
  dataDir: path,
  /**
   * Where to listen, if not at the host in the cluster file: with several interfaces, or behind address translation.
   */
  listen: z
    .strictObject({
      /** The listen address for the client and peer ports. */
      host: host.optional(),
      /** The listen address for the admin port. */
      adminHost: host.optional(),
    })
    .default({}),
  /** Who may read the admin port. */
  admin: z
    .strictObject({
      /** Who may read /status and /metrics without a key: programs on this machine, or anyone who reaches the port. */
      access: z.enum(["local", "all"]).default("local"),
      /** A token with which programs on other machines may read /status and /metrics. */
      tokenFile: path.optional(),
    })
    .default({ access: "local" }),
  /**
   * The certificate and key for clients that connect with `wss:`, such as pages loaded over https. Both files are PEM.
   */
  tls: z
    .strictObject({
      /** The replica's certificate, followed by any intermediate ones. */
      certFile: path,
      keyFile: path,
    })
    .optional(),
  logLevel: z.enum(LOG_LEVELS).default("info"),
  /**
   * The number of threads that check signed and large requests; with 0, Node.js's thread pool does. Above 0, one more
   * thread serves the sockets of clients. The default is 1 for a replica with four cores to itself, and otherwise 0.
   */
  workers: z.int().min(0).max(WORKERS_MAX).optional(),
  /**
   * The request timeout T. A request that has waited for T is forwarded to all replicas. After 2 T the replica asks for
   * another leader.
   */
  requestTimeoutMs: z.int().min(50).max(600_000).default(1_000),
  /** The minimum site bandwidth that timeouts assume. A faulty leader can slow the cluster down to this. */
  bandwidthMbitMin: z.number().min(0.1).max(100_000).default(BANDWIDTH_MBIT_MIN),
  /** With less free disk, commands that add to the state are refused with STORAGE_FULL. 0 disables the check. */
  diskReserveBytes: z.int().min(0).max(Number.MAX_SAFE_INTEGER).default(DISK_RESERVE_BYTES),
  /** P, the number of instances between two checkpoints. All replicas must have the same value. */
  checkpointPeriod: z.int().min(128).max(100_000_000).default(CHECKPOINT_PERIOD),
  batch: z
    .strictObject({
      /** The maximum number of requests in a batch that this replica proposes. */
      requestsMax: z.int().min(1).max(BATCH_REQUESTS_MAX).default(BATCH_REQUESTS_MAX),
      /** The maximum size of such a batch. A larger request gets a batch of its own. */
      bytesMax: z.int().min(1_024).max(BATCH_BYTES_MAX).default(BATCH_BYTES_MAX),
    })
    .prefault({}),
  /**
   * The prefixes for which this replica signs tree heads, so that `kv mirror` can serve them. Listing a prefix grants
   * no rights.
   */
  mirrored: z
    .array(z.string())
    .refine((prefixes) => mirroredFault(prefixes) === null, {
      error: ({ input }) => mirroredFault(input as string[]) ?? "",
    })
    .default([]),
});
export type NodeFile = z.input<typeof nodeFileSchema>;

/** Every setting of `node.yaml`, with its environment variable. */
export const SETTINGS = settingsOf(nodeFileSchema);
/** The defaults of `kv init`, used when there is no node.yaml. */
const WITHOUT_FILE = { format: 1 };

/** The hosts to listen on. The port numbers come from the view. */
export interface ListenAddresses {
  readonly host: string;
  readonly adminHost: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly adminPort: number;
}

/** The configuration of a replica, checked, with all defaults and absolute paths (docs/reference/configuration.md). */
export interface ServerConfig {
  /** The path of node.yaml; empty if all settings come from environment variables. */
  readonly file: string;
  readonly replica: ReplicaId;
  readonly member: Member;
  readonly clusterPath: string;
  readonly clusterFile: ClusterFile;
  readonly cluster: Cluster;
  /**
   * The address file next to the cluster file, with the list of addresses and the chain of views; null if there is
   * none.
   */
  readonly addresses: KnownAddresses | null;
  readonly keyPath: string;
  readonly identity: Identity;
  readonly dataDir: string;
  readonly listen: ListenAddresses;
  /** `listen.host` of node.yaml, which overrides the host that the view names. */
  readonly listenHost: string | null;
  /** `listen.adminHost` of node.yaml, which overrides the host for the admin port. */
  readonly listenAdminHost: string | null;
  /** Who may read the admin port; null means "local", without a token. */
  readonly admin: { readonly access: "local" | "all"; readonly token: string | null } | null;
  /** The certificate for clients; null without TLS. */
  readonly tls: { readonly certFile: string; readonly keyFile: string } | null;
  readonly logLevel: LogLevel;
  readonly workers: number;
  readonly requestTimeoutMs: number;
  readonly bandwidthMbitMin?: number;
  readonly diskReserveBytes: number;
  readonly checkpointPeriod: number;
  readonly batch: { readonly requestsMax: number; readonly bytesMax: number };
  /** The prefixes for which the replica keeps Merkle trees; none by default. */
  readonly mirrored?: readonly string[];
  /** Warnings about settings and environment variables that have no effect. */
  readonly warnings?: readonly string[];
  /** For each overridden setting, the variable or flag that set it. */
  readonly overrides?: Readonly<Record<string, string>>;
}

/** Settings that override `node.yaml`. `flags`, from the command line, override `env`. */
export interface ConfigOverrides {
  readonly flags?: { readonly logLevel?: string; readonly dataDir?: string };
  /** Default: `process.env`. */
  readonly env?: Environment;
}

/** The settings from all sources, checked; the files that they name are not read yet. */
export interface NodeSettings {
  readonly file: string;
  readonly node: z.output<typeof nodeFileSchema>;
  /** For each overridden setting, the flag or variable that set it. */
  readonly sources: ReadonlyMap<string, string>;
  readonly warnings: readonly string[];
  beside(other: string): string;
}

/**
 * Reads and checks one replica's configuration; changes nothing on disk.
 * @param file node.yaml, or null for the one in `QUORATE_CONFIG`; without that, environment variables give all settings
 * @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID,
 *   REPLICA_RETIRED
 */
export function loadServerConfig(file: string | null, overrides: ConfigOverrides = {}): ServerConfig {
  return loadConfig(file, overrides, replicaIdentity);
}

/** Like `loadServerConfig`, but does not read the replica's key. */
export function loadKeylessConfig(file: string | null, overrides: ConfigOverrides = {}): KeylessConfig {
  return loadConfig(file, overrides, () => null);
}

export type KeylessConfig = Omit<ServerConfig, "identity">;

function loadConfig<I>(
  file: string | null,
  overrides: ConfigOverrides,
  identityOf: (at: Parameters<typeof replicaIdentity>[0]) => I,
): KeylessConfig & { readonly identity: I } {
  const settings = readSettings(file, overrides);
  const { node, beside, sources } = settings;
  const clusterPath = beside(node.cluster);
  const clusterFile = naming(sources.get("cluster"), () => readClusterFile(clusterPath));
  const cluster = clusterOf(nodeCrypto, clusterFile);
  const member = memberOf(cluster.view, node.replica) ?? joining(settings, cluster);
  if (node.mirrored.length > 0 && cluster.view.mode === "cft") {
    throw invalid(sources.get("mirrored") ?? settings.file, `${MIRRORED_NEEDS_BFT}; remove the setting mirrored`);
  }
  const addresses = readAddresses(`${clusterPath}${ADDRESSES_SUFFIX}`, cluster.view);
  const keyPath = beside(node.keyFile);
  const dataDir = beside(node.dataDir);
  const identity = naming(sources.get("keyFile"), () => identityOf({ keyPath, member, cluster, clusterPath, dataDir }));
  const token = naming(sources.get("admin.tokenFile"), () => tokenOf(node.admin.tokenFile, beside));
  if (token !== null && node.admin.access === "all") {
    const why = "admin.tokenFile protects nothing while admin.access is all; remove one of them";
    throw invalid(sources.get("admin.access") ?? settings.file, why);
  }
  // Read the files now, while an error can still name the variable. Their content is checked later.
  for (const [field, named] of Object.entries(node.tls ?? {})) {
    const source = sources.get(`tls.${field}`);
    if (source !== undefined) naming(source, () => readConfigBytes(named, "a PEM file"));
  }
  const machine = {
    cores: usableCores(),
    replicasHere: readVariable(overrides.env ?? process.env, "QUORATE_REPLICAS_HERE"),
  };
  const hosts = { listenHost: node.listen.host ?? null, listenAdminHost: node.listen.adminHost ?? null };
  return {
    file: settings.file,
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
    admin: { access: node.admin.access, token },
    tls: node.tls ? { certFile: beside(node.tls.certFile), keyFile: beside(node.tls.keyFile) } : null,
    logLevel: node.logLevel,
    workers: node.workers ?? defaultWorkers(machine, member.host, cluster.view.members),
    requestTimeoutMs: node.requestTimeoutMs,
    bandwidthMbitMin: node.bandwidthMbitMin,
    diskReserveBytes: node.diskReserveBytes,
    checkpointPeriod: node.checkpointPeriod,
    batch: node.batch,
    mirrored: node.mirrored,
    warnings: [...settings.warnings, ...ignored(settings, cluster)],
    overrides: Object.fromEntries(sources),
  };
}

function ignored({ node }: NodeSettings, cluster: Cluster): string[] {
  if (node.join === undefined || !memberOf(cluster.view, node.replica)) return [];
  return [`join is ignored, because replica ${node.replica} is a member in the cluster file`];
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, naming the flag, the variable or the setting in the file */
export function readSettings(
  named: string | null,
  { flags = {}, env = process.env }: ConfigOverrides = {},
): NodeSettings {
  const file = named ?? readVariable(env, "QUORATE_CONFIG") ?? null;
  if (named === null && file === "") throw emptyVariable("QUORATE_CONFIG");
  if (file !== null) refuseMistake(named === null ? "QUORATE_CONFIG" : "--config", file);
  const name = file === null ? "" : resolve(file);
  const read = (): Buffer => readConfigBytes(name, "a replica's node.yaml, as kv init writes it");
  let fields: unknown =
    file === null
      ? WITHOUT_FILE
      : fieldsIn(fileText(naming(named === null ? "QUORATE_CONFIG" : undefined, read)), name);
  const flagged: Record<string, [flag: string, text: string | undefined]> = {
    logLevel: ["--log-level", flags.logLevel],
    dataDir: ["dataDir", flags.dataDir],
  };
  const sources = new Map<string, string>();
  const warnings = unknownVariables(env, SETTINGS);
  for (const setting of SETTINGS) {
    const flag = flagged[setting.name];
    const [source, text] = flag?.[1] === undefined ? [setting.variable, readVariable(env, setting.variable)] : flag;
    const written = text ?? setting.name.split(".").reduce((group, part) => Object(group)[part], fields);
    if (setting.schema === path && typeof written === "string") {
      const origin = text === undefined ? setting.name : source;
      refuseKeyAsPath(written, origin);
      const tilde = tildeFault(origin, written);
      if (tilde) throw new QuorateError("CONFIG_INVALID", tilde);
    }
    if (text === undefined) continue;
    if (text === "" && source === setting.variable) throw emptyVariable(source);
    // The items of a list are trimmed.
    refuseMistake(source, Array.isArray(valueFrom(text, setting)) ? text.trim() || "[]" : text);
    sources.set(setting.name, source);
    fields = withSetting(fields, setting.name, setting.schema === path ? resolve(text) : valueFrom(text, setting));
  }
  const parsed = nodeFileSchema.safeParse(fields, { error: settingFault, reportInput: true });
  if (!parsed.success) throw refusal(parsed.error, { file: name, sources });
  return { file: name, node: parsed.data, sources, warnings, beside: (other) => resolve(dirname(name), other) };
}

function refuseMistake(source: string, text: string): void {
  refuseKeyAsPath(text, source);
  const fault = variableFault(text);
  if (fault) throw new QuorateError("CONFIG_INVALID", `${source} ${fault}`);
}

function emptyVariable(variable: string): QuorateError {
  return new QuorateError("CONFIG_INVALID", `${variable} is empty; unset it or give it a value`);
}

function refusal(error: z.ZodError, { file, sources }: Pick<NodeSettings, "file" | "sources">): QuorateError {
  const [issue] = error.issues;
  const setting = issue?.path.filter((part) => typeof part === "string").join(".") ?? "";
  const source = sources.get(setting);
  if (issue && source !== undefined) {
    const isChoice = issue.code === "invalid_value" && issue.values.length > 1;
    return invalid(
      source,
      isChoice ? `${quoted(issue.input)} is not one of ${issue.values.join(", ")}` : issue.message,
    );
  }
  if (file !== "") return invalid(file, firstIssue(error));
  const why = `${variableOf(setting)} is not set; set it, or specify a node.yaml with --config or QUORATE_CONFIG`;
  return new QuorateError("CONFIG_MISSING", why, { name: variableOf(setting) });
}

/** Prefixes an error about a file with the variable that named the file. */
function naming<T>(source: string | undefined, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (source === undefined || !(error instanceof QuorateError)) throw error;
    throw new QuorateError(error.code, `${source}: ${error.message}`, error.detail, error);
  }
}

/**
 * Reads the monitoring token from its file.
 * @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, KEY_FILE_PERMISSIONS
 */
function tokenOf(name: string | undefined, beside: (other: string) => string): string | null {
  if (name === undefined) return null;
  const file = beside(name);
  // The name may be the token itself.
  if (!existsSync(file))
    throw new QuorateError("CONFIG_MISSING", "the file of admin.tokenFile does not exist; specify a path");
  const token = readConfigBytes(file, "a file with a token of at least 16 characters").toString("utf8").trim();
  refuseReadable(file);
  if (/^[\x21-\x7e]{16,1024}$/.test(token)) return token;
  throw invalid(
    file,
    "must contain one token of 16 to 1024 letters, digits or symbols; generate one with: openssl rand -hex 32",
  );
}

export function listenOf(
  { host: announced, clientPort, peerPort, adminPort }: Member,
  { listenHost, listenAdminHost }: Pick<ServerConfig, "listenHost" | "listenAdminHost">,
): ListenAddresses {
  const host = listenHost ?? announced;
  return { host, adminHost: listenAdminHost ?? host, clientPort, peerPort, adminPort };
}

/**
 * Startup fails if the administrators did not sign the list, because ignoring it could leave the replica on an old
 * address.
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
  throw invalid(file, "not an address list signed by this cluster's administrators; copy it again, or remove it");
}

/**
 * The newest view that the files next to the cluster file prove. A running replica learns of views from the others
 * instead.
 */
export function newestViewBeside({ cluster, clusterPath, addresses }: ServerConfig): View {
  const file = `${clusterPath}${VIEWS_SUFFIX}`;
  const listed = addresses?.chain.newest ?? cluster.view;
  if (!existsSync(file)) return listed;
  const chain = decodeChain(nodeCrypto, cluster.view, readConfigBytes(file, "the saved views"));
  return isRejection(chain) || chain.newest.id < listed.id ? listed : chain.newest;
}

/** The member that a joining replica will become, from its join.json. */
function joining({ node, beside, sources, file: nodeFile }: NodeSettings, cluster: Cluster): Member {
  const clusterPath = beside(node.cluster);
  const name = sources.get("replica") ?? nodeFile;
  if (node.join === undefined) {
    const ids = cluster.view.members.map(({ id }) => id).join(", ");
    throw invalid(name, `replica: ${node.replica} is not a member of ${clusterPath}, which has ${ids}`);
  }
  const file = beside(node.join);
  const joins = naming(sources.get("join"), () =>
    parseJoinFile(
      jsonFileText(readConfigBytes(file, "the join.json that kv init --join wrote"), (why) => invalid(file, why)),
      file,
    ),
  );
  if (joins.cluster !== cluster.id) throw invalid(file, `it is for a different cluster than ${clusterPath}`);
  if (joins.member.id !== node.replica)
    throw invalid(name, `replica: ${node.replica} does not match the replica in ${file}`);
  return joins.member;
}

/** @throws QuorateError CONFIG_INVALID, naming the line or the setting */
export function parseNodeFile(text: string, name: string): z.output<typeof nodeFileSchema> {
  const parsed = nodeFileSchema.safeParse(fieldsIn(text, name), { error: settingFault });
  if (!parsed.success) throw invalid(name, firstIssue(parsed.error));
  return parsed.data;
}

/** @throws QuorateError CONFIG_INVALID, naming the line */
function fieldsIn(text: string, name: string): object {
  // YAML treats a non-breaking space as part of the adjacent name or value, where it is invisible.
  const space = text.split("\n").findIndex((line) => /^[^#]*\u00a0/.test(line));
  if (space >= 0) throw invalid(name, `line ${space + 1} has a non-breaking space; replace it with a plain space`);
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
    throw invalid(name, "must contain settings such as `replica: 0`; kv init writes a complete file");
  }
  return value;
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID */
export function readClusterFile(file: string): ClusterFile {
  const clusterFile = clusterFileFrom(readConfigBytes(file, "the cluster.json that kv init wrote"), file);
  clusterOf(nodeCrypto, clusterFile);
  return clusterFile;
}

/**
 * Refuses a file that other users can read.
 * @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID
 */
export function readKeyFile(file: string, role: Role): Identity {
  let bytes: Uint8Array;
  try {
    if (!statSync(file).isFile()) {
      const why = `${file} is not a file; specify the key file that kv init wrote`;
      throw new QuorateError("KEY_FILE_UNREADABLE", why, { file });
    }
    refuseReadable(file);
    bytes = readFileSync(file);
  } catch (cause) {
    throw cause instanceof QuorateError ? cause : unreadableKey(file, cause);
  }
  const key = keysFrom(bytes, file);
  if (key.role !== role) {
    const why = `${file} contains keys for role ${key.role}; specify a key file for role ${role}`;
    throw new QuorateError("KEY_FILE_INVALID", why, { file });
  }
  return key.identity;
}

/**
 * The suffix of a marker file, which indicates that the keys were rotated and must be checked against a later view
 * instead of the cluster file.
 */
export const ROTATED_SUFFIX = ".rotated";

/** Refuses only keys that cannot come from a rotation. `ReplicaKeys` checks the others against the views. */
function replicaIdentity(
  at: Pick<ServerConfig, "keyPath" | "member" | "cluster" | "clusterPath" | "dataDir">,
): Identity {
  const { keyPath, member, cluster, clusterPath, dataDir } = at;
  refuseRetired(keyPath, member.id);
  const identity = readKeyFile(keyPath, "replica");
  if (sameKeys(identity, member)) return identity;
  const isFirstStart = existsSync(resolve(dataDir, FOUNDING_MARKER)) && !existsSync(`${keyPath}${ROTATED_SUFFIX}`);
  if (isFirstStart || cluster.view.members.some((other) => sameKeys(identity, other))) {
    const why = `its public keys do not match those of replica ${member.id} in ${clusterPath}; use that replica's key file`;
    throw new QuorateError("KEY_FILE_INVALID", `${keyPath}: ${why}`, { file: keyPath, replica: member.id });
  }
  return identity;
}

/** @throws QuorateError REPLICA_RETIRED */
function refuseRetired(keyPath: string, replica: ReplicaId): void {
  if (!areErased(keyPath)) return;
  const why = `replica ${replica} was removed from the cluster and its keys ${keyPath} were erased; its id cannot be reused`;
  const todo = "create a new replica with a new id: kv init --join";
  throw new QuorateError("REPLICA_RETIRED", `${why}; ${todo}`, { file: keyPath, replica });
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
      ? ["CONFIG_MISSING", `does not exist; specify ${expected}`]
      : ["CONFIG_INVALID", `cannot be read ${systemCause(cause)}`];
    throw new QuorateError(errorCode, `${file} ${why}`, { file, errno: code }, cause);
  }
}

function invalid(name: string, why: string, cause?: unknown): QuorateError {
  return new QuorateError("CONFIG_INVALID", `${name}: ${why}`, { name }, cause);
}
