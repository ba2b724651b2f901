/** `kv etcd` as a process of its own, and etcd's command line. */

import { execFileSync, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client, type ClientDuplexStream, credentials } from "@grpc/grpc-js";
import { Etcd3, type IOptions } from "etcd3";
import type Long from "long";
import type { Type } from "protobufjs";
import { onTestFinished } from "vitest";
import { loadDefinitions } from "../../apps/etcd/definitions/load.ts";
import type { TestCluster } from "./cluster.ts";
import { temporaryFolder } from "./cluster.ts";
import { compiled, type Ended, Program } from "./programs.ts";

const READY_MS = 60_000;

export interface ApiServer {
  /** Such as `127.0.0.1:2379`. */
  readonly address: string;
  readonly program: Program;
}

/** Starts the API server, on any free port unless `port` names one. It ends with the test. */
export async function startApiServer(
  cluster: TestCluster,
  port = 0,
  options: readonly string[] = [],
): Promise<ApiServer> {
  const args = ["--cluster", cluster.clusterPath, "etcd", "--listen", `127.0.0.1:${port}`, ...options];
  const program = new Program(compiled("cli/main"), args);
  onTestFinished(async () => void (await program.kill("SIGTERM")));
  const ready = await program.line((line) => line.startsWith("ready http"), READY_MS);
  return { address: new URL(ready.slice("ready ".length)).host, program };
}

export const PASSWORD = "0123456789abcdef";

/** The options with which the API server requires root's `PASSWORD`. */
export function withPassword(): string[] {
  const file = join(temporaryFolder(), "password");
  writeFileSync(file, `${PASSWORD}\n`, { mode: 0o600 });
  return ["--password-file", file];
}

/** A connection of npm's etcd3, closed with the test. */
export function connectEtcd3({ address }: ApiServer, options: Partial<IOptions> = {}): Etcd3 {
  const client = new Etcd3({ ...options, hosts: `http://${address}` });
  onTestFinished(() => client.close());
  return client;
}

export interface WatchAnswer {
  readonly header: { readonly revision: Long };
  readonly watch_id: Long;
  readonly created: boolean;
  readonly events: readonly { readonly kv: { readonly key: Buffer } }[];
}

/** A call of etcd's service Watch without a library, closed with the test. */
export function openWatches({ address }: ApiServer): {
  readonly answers: WatchAnswer[];
  readonly send: (request: object) => void;
} {
  const definitions = loadDefinitions();
  const [request, response] = ["WatchRequest", "WatchResponse"].map((name) => definitions.lookupType(name)) as [
    Type,
    Type,
  ];
  const client = new Client(address, credentials.createInsecure());
  const call: ClientDuplexStream<object, WatchAnswer> = client.makeBidiStreamRequest(
    "/etcdserverpb.Watch/Watch",
    (message: object) => request.encode(message).finish() as Buffer,
    (bytes: Buffer) => response.decode(bytes) as unknown as WatchAnswer,
  );
  const answers: WatchAnswer[] = [];
  call.on("data", (answer: WatchAnswer) => answers.push(answer)).on("error", () => undefined);
  onTestFinished(() => client.close());
  return { answers, send: (message) => void call.write(message) };
}

/** Why etcd's command line cannot be tested here, or null. */
export const ETCDCTL_MISSING =
  spawnSync("etcdctl", ["version"]).status === 0 ? null : "etcdctl is not installed (Debian: etcd-client)";

export function startEtcdctl({ address }: ApiServer, args: readonly string[]): Program {
  const env = { ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: address };
  return new Program("etcdctl", ["--command-timeout", "60s", ...args], { env });
}

/** Runs etcd's command line to its end. */
export async function etcdctl(apiServer: ApiServer, args: readonly string[], stdin = ""): Promise<Ended> {
  const program = startEtcdctl(apiServer, args);
  program.input(stdin);
  const exit = await program.exited;
  return { ...exit, stdout: program.stdout, stderr: program.stderr };
}

/** Writes a certificate for 127.0.0.1 that is its own authority, and its key. */
export function issueCertificate(files: { readonly cert: string; readonly key: string }, name: string): void {
  const subject = ["-subj", `/CN=${name}`, "-addext", "subjectAltName=IP:127.0.0.1"];
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", files.key];
  execFileSync("openssl", ["req", "-x509", ...key, ...subject, "-out", files.cert], { stdio: "ignore" });
}
