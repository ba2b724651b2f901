/**
 * `kv etcd`: serves etcd's v3 API on this machine (docs/guides/etcd-api.md). Other users and machines need a check,
 * because every program that gets in has all rights of its key.
 */

import { readFileSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { InvalidArgumentError, Option } from "commander";
import { type ApiServerOptions, loadEtcd, type MoveLeader, type ReplicaReport } from "../../apps/etcd/index.ts";
import { levelTooLow } from "../../client/base/results.ts";
import { newestFile } from "../../client/files/known-cluster.ts";
import { refuseReadable } from "../../platform/key-file-access.ts";
import { tildeFault } from "../../platform/path-mistakes.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { isLoopback } from "../../platform/this-machine.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_SUPPORTED_MIN } from "../../protocol/base/levels.ts";
import { withLastingKv } from "../cluster/lasting.ts";
import { type BytesKv, openKv } from "../cluster/session.ts";
import { Command } from "../input/command.ts";
import { chooseCluster, type Globals, globalsAndFormat } from "../input/globals.ts";
import { type Address, addressParser } from "../input/hosts.ts";
import { governed } from "../proposal/connection.ts";
import { usageError } from "../terminal/exit.ts";
import { whenAsked } from "../terminal/interrupt.ts";
import { type Io, writeErr, writeOut } from "../terminal/io.ts";
import { oneLine } from "../terminal/text.ts";
import { administratorsOf } from "../view/administrators.ts";

const TIMEOUT_MS = 10_000;

/** Timeout for a replica's status report. */
const REPORT_MS = 5_000;

type ListenOptions = Omit<ApiServerOptions, "connect" | "ask" | "warn" | "moveLeader">;

interface EtcdOptions {
  readonly listen: ListenAddress;
  readonly advertiseClientUrls?: readonly string[];
  readonly allowRemote?: true;
  readonly allowAnyone?: true;
  readonly passwordFile?: string;
  readonly user?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsClientCa?: string;
  readonly adminKey?: readonly string[];
}

export function etcdCommand(io: Io): Command {
  return new Command("etcd")
    .description("serve the etcd API on this machine, for existing etcd clients")
    .addOption(
      new Option("--listen <address>", "HOST:PORT or unix:PATH to listen on for etcd clients")
        .argParser(parseListenAddress)
        .default({ host: "127.0.0.1", port: 2379 }, "127.0.0.1:2379"),
    )
    .option(
      "--advertise-client-urls <urls>",
      "comma-separated URLs of this and the other API servers, for clients that synchronize their endpoints",
      parseClientUrls,
    )
    .option(
      "--allow-remote",
      "allow an address that other machines can reach; needs --password-file or --tls-client-ca",
    )
    .option("--allow-anyone", "serve every caller, also other users, without a password or a client certificate")
    .option("--password-file <file>", "require the password in this file, of at least 16 characters")
    .option("--user <name>", "with --password-file: the user name (default: root)")
    .option("--tls-cert <file>", "serve TLS with this certificate (PEM)")
    .option("--tls-key <file>", "private key for the certificate (PEM)")
    .option("--tls-client-ca <file>", "require client certificates signed by this CA (PEM)")
    .option("--admin-key <file...>", "allow all etcd clients to move the leader, using these administrator key files")
    .helpText({
      notes:
        "etcd clients connect to this address as they would to etcd, for example: etcdctl --endpoints 127.0.0.1:2379 get greeting\n" +
        "Responses are verified against several replicas, so they are correct even if some replicas lie. Every etcd client gets all\n" +
        "rights of this command's client key. Without --password-file, --tls-client-ca or --allow-anyone, only your own user is\n" +
        "served; on systems other than Linux, that takes a Unix socket. Without --password-file, a login fails as in an etcd\n" +
        "without authentication. With --admin-key, any client that gets in can also move the leader\n" +
        "(etcdctl move-leader ID); the keys are used for nothing else. The command runs until Ctrl-C.",
      examples: ["kv etcd", "kv etcd --listen 127.0.0.1:12379", "kv etcd --listen unix:etcd.sock"],
    })
    .action(async (options: EtcdOptions, command: Command) => {
      const { globals } = globalsAndFormat(command, ["simple"]);
      const wanted = listenOptions(options);
      const session = { timeoutMs: TIMEOUT_MS };
      const connect = () => openKv(globals, io, session);
      const ask = () => reportsOf(globals);
      const warn = (text: string): void => writeErr(io, `kv: ${oneLine(text)}\n`);
      const moveLeader = options.adminKey && (await moverOf(io, globals, options.adminKey));
      await withLastingKv(
        globals,
        io,
        (kv, { asked }) => serve(kv, { ...wanted, connect, ask, warn, moveLeader }, io, asked),
        session,
      );
    });
}

/** @throws CommandExit (usage) */
export function listenOptions(options: EtcdOptions): ListenOptions {
  const { listen, allowRemote, allowAnyone, passwordFile, tlsCert, tlsKey, tlsClientCa } = options;
  const isGuarded = passwordFile !== undefined || tlsClientCa !== undefined;
  if (allowAnyone && isGuarded)
    throw usageError("--allow-anyone cannot be used with --password-file or --tls-client-ca");
  if ("host" in listen && !isLoopback(listen.host) && !(allowRemote && (isGuarded || allowAnyone))) {
    const risk = "whoever gets in has all rights of this client's key";
    const todo = "use --allow-remote with --password-file or --tls-client-ca, or with --allow-anyone to check nobody";
    throw usageError(`${listen.host} is not a loopback address, and ${risk}; ${todo}`);
  }
  const { user } = options;
  if (user !== undefined && passwordFile === undefined)
    throw usageError("--user can be used only with --password-file");
  const readUser = passwordFile === undefined ? undefined : () => userOf(user, passwordFile);
  // A pipe delivers the password once.
  const isOnce = passwordFile !== undefined && statSync(passwordFile, { throwIfNoEntry: false })?.isFile() === false;
  const login = { user: readUser?.(), readUser: isOnce ? undefined : readUser };
  const plain = { listen, allowAnyone, clientUrls: options.advertiseClientUrls, ...login };
  if (tlsCert === undefined && tlsKey === undefined && tlsClientCa === undefined) return plain;
  if (tlsCert === undefined || tlsKey === undefined) throw usageError("TLS needs both --tls-cert and --tls-key");
  return { ...plain, tls: { cert: tlsCert, key: tlsKey, ca: tlsClientCa } };
}

/** @throws CommandExit (usage); QuorateError KEY_FILE_PERMISSIONS */
function userOf(user: string | undefined, passwordFile: string): NonNullable<ListenOptions["user"]> {
  if (user === "") throw usageError("--user is empty");
  let password: string;
  try {
    password = readFileSync(passwordFile, "utf8").replace(/\r?\n$/, "");
  } catch (error) {
    // The name may be the password itself.
    throw usageError(`the file of --password-file cannot be read ${systemCause(error)}`);
  }
  refuseReadable(passwordFile);
  // Guesses are not throttled, so the length must defeat them.
  if (/^.*$/.test(password) && password.trim().length >= 16) return { name: user ?? "root", password };
  throw usageError(
    `${passwordFile} must hold one line of at least 16 characters; generate one with: openssl rand -hex 32`,
  );
}

/**
 * Returns the function that moves the leader. The key files are read now too, so that an unreadable one fails at
 * startup.
 */
async function moverOf(io: Io, globals: Globals, adminKey: readonly string[]): Promise<MoveLeader> {
  const caller = { globals, io, cluster: chooseCluster(globals) };
  await administratorsOf(caller, adminKey);
  const { moveLeader } = await import("../../admin/route/leader-move.ts");
  return async (replica) =>
    await governed(caller, { keys: await administratorsOf(caller, adminKey), signs: true }, ({ route }) =>
      moveLeader(route, replica, {}),
    );
}

/** Omits replicas that do not respond in time. */
async function reportsOf(globals: Globals): Promise<readonly ReplicaReport[]> {
  const choice = chooseCluster(globals);
  const { askerFor } = await import("../cluster/asker.ts");
  const { askReplicas } = await import("../../admin/members/replica-status.ts");
  const answers = await askReplicas(await newestFile(choice), REPORT_MS, await askerFor(globals, choice));
  return answers.flatMap(({ status }) =>
    status
      ? { alarms: (status.alarms ?? []).map(({ code }) => code), stateBytes: status.disk?.stateBytes ?? null }
      : [],
  );
}

/** Runs until a signal. @throws QuorateError LEVEL_TOO_LOW, PORT_IN_USE, CONFIG_INVALID */
async function serve(kv: BytesKv, options: ApiServerOptions, io: Io, asked: AbortSignal): Promise<void> {
  if ((await kv.level()) < LEVEL_SUPPORTED_MIN) throw levelTooLow(LEVEL_SUPPORTED_MIN);
  const { serveEtcd, collectLessOften } = await loadEtcd();
  collectLessOften();
  const apiServer = await serveEtcd(kv, options).catch((error: unknown) => {
    throw listenError(error, options.listen);
  });
  await writeOut(io, `ready ${apiServer.url}\n`);
  await whenAsked(asked);
  await apiServer.close();
}

function listenError(error: unknown, listen: ListenAddress): unknown {
  const { code = "", message } = error as NodeJS.ErrnoException;
  if (/^ERR_(OSSL|TLS|CRYPTO)/.test(code)) {
    const files =
      "the files given to --tls-cert, --tls-key and --tls-client-ca must be PEM, and the key must belong to the certificate";
    return usageError(`TLS cannot start: ${files} (${message})`);
  }
  if (code !== "EADDRINUSE" || "path" in listen) return error;
  const { host, port } = listen;
  const todo = "is etcd running here? choose another address with --listen";
  return new QuorateError("PORT_IN_USE", `port ${port} on ${host} is in use; ${todo}`, { host, port });
}

type ListenAddress = Address | { readonly path: string };

/** Parses `HOST:PORT`, `unix:PATH` or `unix://PATH`. */
export function parseListenAddress(text: string): ListenAddress {
  const [, path] = /^unix:(?:\/\/)?(.*)$/.exec(text) ?? [];
  if (path === undefined) return addressParser("127.0.0.1:2379, or a socket, such as unix:etcd.sock")(text);
  if (process.platform === "win32") throw new InvalidArgumentError("Node.js has no Unix sockets on Windows.");
  if (path === "") throw new InvalidArgumentError("Expected a path, such as unix:etcd.sock.");
  const fault = tildeFault("The path", path);
  if (fault !== null) throw new InvalidArgumentError(`${fault}.`);
  return { path: resolve(path) };
}

/** Parses a comma-separated list, and adds it to the `earlier` ones. Clients get the URLs as they are written. */
export function parseClientUrls(text: string, earlier: readonly string[] = []): readonly string[] {
  const urls = text.split(",").map((url) => url.trim().replace(/\/$/, ""));
  if (urls.every(isClientUrl)) return [...new Set([...earlier, ...urls])];
  throw new InvalidArgumentError(
    "Expected URLs with a port and without a path, such as http://127.0.0.1:2379,http://127.0.0.1:2381, or unix:///PATH.",
  );
}

function isClientUrl(url: string): boolean {
  return /^unixs?:./.test(url) || (/^https?:\/\/[^/@?#]+:[1-9]\d*$/.test(url) && URL.canParse(url));
}
