/** The options that every command takes, before or after its name, and their defaults. */

import { dirname, join } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import {
  CLUSTER_IN_VARIABLE,
  fileExists,
  findEmptyVariable,
  IDENTITY_IN_VARIABLE,
  pipedKeys,
  readContentVariable,
  variableFiles,
} from "../../client/files/variable-files.ts";
import { readVariable } from "../../platform/environment.ts";
import { isSecretAsPath } from "../../platform/path-mistakes.ts";
import { readLimited } from "../../platform/read-limited.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clusterFileFrom } from "../../protocol/config/file-text.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { usageError } from "../terminal/exit.ts";
import { FORMATS, type Format, type Io } from "../terminal/io.ts";
import { parseDurationMs } from "./durations.ts";

export const DEFAULT_TIMEOUT_MS = 5_000;
export const DEFAULT_DIRECTORY = ".kv";

/** Ends the name that stands for the file of an empty variable. No such file exists, so no default replaces it. */
const EMPTY = " (empty)";

export interface Globals {
  readonly cluster?: string;
  readonly identity?: string;
  readonly output: Format;
  /** True if `output` comes from KV_OUTPUT. A command without that format then uses its default instead of failing. */
  readonly outputIsHabit?: boolean;
  /** In milliseconds. Undefined unless given, because some commands have a longer default. */
  readonly timeout?: number;
  readonly secure?: boolean;
  readonly signCommand?: string;
  /** In milliseconds. */
  readonly signTimeout?: number;
}

export function addGlobalOptions(program: Command): void {
  program
    .option(
      "--cluster <file>",
      "cluster file (default: $KV_CLUSTER, else the content in $KV_CLUSTER_DATA, else .kv/cluster.json)",
    )
    .option(
      "--identity <file>",
      "client key file (default: $KV_IDENTITY, else the content in $KV_IDENTITY_DATA, else client.key next to the cluster file)",
    )
    .addOption(new Option("-o, --output <format>", "output format (default: $KV_OUTPUT, else simple)").choices(FORMATS))
    .option(
      "--timeout <duration>",
      "how long to wait for the cluster: 500ms, 3s, 1m (default: $KV_TIMEOUT, else 5s)",
      parseDurationMs,
    )
    .option(
      "--secure",
      "connect to the replicas over TLS (wss: and https:), such as through a proxy (default: $KV_SECURE)",
    )
    .option(
      "--utf8",
      "write non-ASCII characters in JSON to files and pipes as UTF-8, not as \\u escapes (default: $KV_UTF8)",
    )
    .option(
      "--sign-command <command>",
      "signs its stdin if --admin-key is a public key; runs without a shell (default: $KV_SIGN_COMMAND, else ssh-agent signs)",
    )
    .option(
      "--sign-timeout <duration>",
      "how long to wait for each signature (default: $KV_SIGN_TIMEOUT, else 2m)",
      parseDurationMs,
    )
    .setOptionValueWithSource("output", "simple", "default");
}

export function variableOf(option: Option): string {
  return `KV_${option.name().replaceAll("-", "_").toUpperCase()}`;
}

function flagIn(text: string): boolean {
  if (!/^(1|true|0|false)$/i.test(text)) throw new InvalidArgumentError("Expected 1 or 0.");
  return /^(1|true)$/i.test(text);
}

/** Fills in missing global options from KV_CLUSTER, KV_IDENTITY and so on. @throws CommandExit (usage) */
export function takeEnvironment(program: Command, { env }: Pick<Io, "env">): void {
  for (const option of program.options) {
    const name = option.attributeName();
    // `kv watch` sets KV_VERSION to a key's version, and its command may run `kv`.
    if (name === "version") continue;
    const variable = variableOf(option);
    const text = readVariable(env, variable);
    if (!text || program.getOptionValueSource(name) === "cli") continue;
    try {
      const value = option.isBoolean() ? flagIn(text) : (option.parseArg?.(text, undefined) ?? text);
      program.setOptionValueWithSource(name, value, "env");
    } catch (error) {
      if (error instanceof InvalidArgumentError) throw usageError(`${variable}=${text}: ${error.message}`);
      throw error;
    }
  }
}

/** Takes the files that no option names from KV_CLUSTER_DATA and KV_IDENTITY_DATA. */
export function takeFileContents(program: Command, { env }: Pick<Io, "env">, warn: (text: string) => void): void {
  variableFiles.clear();
  pipedKeys.reads = new Map();
  for (const [option, name] of Object.entries({ cluster: CLUSTER_IN_VARIABLE, identity: IDENTITY_IN_VARIABLE })) {
    // A command that kv has suggested may have the name as its option.
    if (program.getOptionValueSource(option) === "cli" && program.getOptionValue(option) !== name) continue;
    const variable = `KV_${option.toUpperCase()}`;
    if (isSecretAsPath(program.getOptionValue(option) ?? "")) {
      // A command that does not need the file still works. The others report a missing file by this harmless name.
      warn(`${variable} must be a path; put the content of the file in ${variable}_DATA instead`);
      program.setOptionValueWithSource(option, `$${variable}`, "env");
    }
    const content = readContentVariable(env, variable);
    if (content) {
      variableFiles.set(name, content);
      program.setOptionValueWithSource(option, name, "env");
    } else if (program.getOptionValue(option) === undefined) {
      const empty = findEmptyVariable(env, variable);
      if (empty) program.setOptionValueWithSource(option, `$${empty}${EMPTY}`, "env");
    }
  }
}

/** @throws CommandExit (usage) */
export function refuseEmptyVariable(path: string, flag: string): void {
  if (!path.startsWith("$KV_") || !path.endsWith(EMPTY)) return;
  throw usageError(`${path.slice(1, -EMPTY.length)} is empty; set it, specify ${flag}, or unset it to use the default`);
}

export function globalsOf(command: Command): Globals {
  const outputIsHabit = command.getOptionValueSourceWithGlobals("output") === "env";
  return { ...command.optsWithGlobals<Globals>(), outputIsHabit };
}

/** @throws CommandExit (usage) if the command does not support the chosen output format */
export function requireFormat<F extends Format>(globals: Globals, formats: readonly F[]): F {
  const format = formats.find((known) => known === globals.output) ?? (globals.outputIsHabit ? formats[0] : undefined);
  if (!format) throw usageError(`-o ${globals.output} is not supported by this command; use ${formats.join(", ")}`);
  return format;
}

/** @throws CommandExit (usage) if the command does not support the chosen output format */
export function globalsAndFormat<F extends Format>(
  command: Command,
  formats: readonly F[],
): { globals: Globals; format: F } {
  const globals = globalsOf(command);
  return { globals, format: requireFormat(globals, formats) };
}

/**
 * The cluster that the user specified, or null. The default file is not used, since it may belong to another cluster.
 */
export function namedCluster(globals: Globals): ClusterChoice | null {
  return globals.cluster === undefined ? null : chooseCluster(globals);
}

export function clusterPathOf({ cluster }: Pick<Globals, "cluster">): string {
  return cluster ?? join(DEFAULT_DIRECTORY, "cluster.json");
}

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID */
export function chooseCluster(globals: Pick<Globals, "cluster">): ClusterChoice {
  const path = clusterPathOf(globals);
  refuseEmptyVariable(path, "--cluster");
  let bytes: Uint8Array;
  try {
    bytes = variableFiles.get(path) ?? readLimited(path);
  } catch (cause) {
    throw unreadableCluster({ path, named: globals.cluster !== undefined }, cause);
  }
  const file = clusterFileFrom(bytes, path);
  clusterOf(nodeCrypto, file);
  return { path, file };
}

/** The path of the client's key file. @throws QuorateError KEY_FILE_UNREADABLE */
export function chooseIdentity(globals: Globals, cluster: ClusterChoice): string {
  const path = globals.identity ?? join(dirname(cluster.path), "client.key");
  refuseEmptyVariable(path, "--identity");
  if (fileExists(path)) return path;
  if (globals.identity === undefined && variableFiles.has(cluster.path))
    throw new QuorateError("KEY_FILE_UNREADABLE", "with KV_CLUSTER_DATA, set KV_IDENTITY_DATA or specify --identity");
  const todo = "specify a client key with --identity, or create one with: kv client-key FILE";
  throw new QuorateError("KEY_FILE_UNREADABLE", `key file ${path} does not exist; ${todo}`, { path });
}

function unreadableCluster(choice: { path: string; named: boolean }, cause: unknown): QuorateError {
  const { code } = cause as NodeJS.ErrnoException;
  if (code !== "ENOENT" && code !== "ENOTDIR") {
    const why = `cannot be read ${systemCause(cause)}`;
    return new QuorateError("CONFIG_INVALID", `cluster file ${choice.path} ${why}`, {}, cause);
  }
  const todo = choice.named
    ? "specify the cluster.json that kv init or kv party found wrote"
    : "start a local cluster with: kv dev, or specify a cluster file with --cluster";
  return new QuorateError("CONFIG_MISSING", `cluster file ${choice.path} does not exist; ${todo}`, {}, cause);
}
