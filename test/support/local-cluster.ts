/**
 * The kv-server processes of one cluster on this machine, for tests and benchmarks: starts, signals and queries them.
 */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parse as parseYaml, stringify as yamlText } from "yaml";
import { type NewCluster, writeCluster } from "../../cli/local/write-cluster.ts";
import { bytes, type ConnectOptions, connect, type Kv, utf8 } from "../../client/index.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import type { StatusDocument } from "../../protocol/status.ts";
import { type NodeFile, readClusterFile } from "../../server/config.ts";
import { eventually, type Polling } from "./eventually.ts";
import { freeBasePort, HOST } from "./ports.ts";
import { compiled, type Ended, type Exit, Program, run } from "./programs.ts";

const READY_MS_MAX = 120_000;
/** A frozen replica must not delay the answers of the others for long. */
const SURVEY_MS_MAX = 1_000;
const LAST_LINES = 15;

export interface StartOptions {
  /** A string names an executable. */
  readonly program?: URL | string;
  /** The folder with node.yaml, if it is not in the cluster's directory. */
  readonly home?: string;
  readonly args?: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** A descriptor that takes the log instead of this test. */
  readonly stderr?: number;
}

export interface KvOptions {
  readonly stdin?: string | Uint8Array;
  readonly timeoutMs?: number;
  readonly program?: URL;
}

/** Writes the files of a new cluster with free ports into `folder`/cluster. */
export async function writeLocalCluster(folder: string, options: Partial<NewCluster>): Promise<void> {
  const { replicas = 4 } = options;
  const place = { directory: join(folder, "cluster"), hosts: [HOST], basePort: await freeBasePort(replicas) };
  await writeCluster({ ...place, replicas, clients: "open", signedRequests: false, ...options });
}

export class LocalCluster {
  readonly folder: string;
  readonly directory: string;
  /** The cluster file with the addresses at which this process reaches the replicas. */
  clusterPath: string;
  file: ClusterFile;
  /** Of the replicas started from now on. */
  heapMib: number | null = null;
  readonly #servers = new Map<number, Program>();
  readonly #connections = new Set<{ close(): Promise<void> }>();

  /** The files are in `folder`/cluster; nothing runs yet. */
  constructor(folder: string) {
    this.folder = folder;
    this.directory = join(folder, "cluster");
    this.clusterPath = join(this.directory, "cluster.json");
    this.file = readClusterFile(this.clusterPath);
  }

  get ids(): readonly number[] {
    return this.file.members.map(({ id }) => id);
  }

  configure(replica: number, settings: Partial<NodeFile>): void {
    const path = join(this.home(replica), "node.yaml");
    const node = parseYaml(readFileSync(path, "utf8")) as NodeFile;
    writeFileSync(path, yamlText({ ...node, ...settings }));
  }

  home(replica: number): string {
    return join(this.directory, `replica-${replica}`);
  }

  member(replica: number): ClusterFile["members"][number] {
    const member = this.file.members.find(({ id }) => id === replica);
    if (!member) throw new Error(`there is no replica ${replica}`);
    return member;
  }

  /** Starts kv-server for a replica without waiting. */
  launch(replica: number, options: StartOptions = {}): Program {
    const config = ["--config", join(options.home ?? this.home(replica), "node.yaml")];
    const program = options.program ?? compiled("server/main");
    const heap =
      this.heapMib === null
        ? {}
        : { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} --max-old-space-size=${this.heapMib}` };
    const env = { QUORATE_STOP_ON_STDIN_END: "1", ...heap, ...options.env };
    const server = new Program(program, [...config, ...(options.args ?? [])], { env, stderr: options.stderr });
    this.#servers.set(replica, server);
    return server;
  }

  /** Starts a replica and waits until it listens. @throws Error with what it said when it does not */
  async startOne(replica: number, options: StartOptions = {}): Promise<Program> {
    const server = this.launch(replica, options);
    await server.line((line) => line.startsWith(`ready replica=${replica} `), READY_MS_MAX);
    return server;
  }

  /** Starts all replicas, and waits only until they listen. */
  async launchAll(optionsOf?: (replica: number) => StartOptions): Promise<void> {
    await Promise.all(this.ids.map((replica) => this.startOne(replica, optionsOf?.(replica))));
  }

  /** Starts all replicas, and waits until all links are up and all vote. */
  async startAll(optionsOf?: (replica: number) => StartOptions): Promise<void> {
    await this.launchAll(optionsOf);
    await this.formed();
  }

  /** Waits until these replicas vote, and are connected to each other. */
  async formed(ids: readonly number[] = this.ids): Promise<void> {
    const isLinked = ({ peers }: StatusDocument) =>
      peers.every(({ replica, connected }) => connected || !ids.includes(replica));
    for (const id of ids) await this.reports(id, (status) => status.state === "voting" && isLinked(status));
  }

  server(replica: number): Program {
    const server = this.#servers.get(replica);
    if (!server) throw new Error(`replica ${replica} was never started`);
    return server;
  }

  /** Sends a signal and waits for the end of the process. */
  kill(replica: number, signal: NodeJS.Signals = "SIGKILL"): Promise<Exit> {
    return this.server(replica).kill(signal);
  }

  killAll(signal?: NodeJS.Signals): Promise<Exit[]> {
    return Promise.all(this.ids.map((replica) => this.kill(replica, signal)));
  }

  /** Kills a replica and deletes its data directory. */
  async wipe(replica: number): Promise<void> {
    await this.kill(replica);
    rmSync(join(this.home(replica), "data"), { recursive: true });
  }

  signal(replica: number, signal: NodeJS.Signals): void {
    this.server(replica).signal(signal);
  }

  /** The log lines of the process that runs a replica now. */
  log(replica: number): Record<string, unknown>[] {
    const lines = this.server(replica).stderr.split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  }

  logTail(replica: number): string {
    return this.server(replica).stderr.split("\n").slice(-LAST_LINES).join("\n");
  }

  /** @throws Error with the end of its log when the replica has ended */
  async http(replica: number, path: string, timeoutMs = 30_000): Promise<{ code: number; text: string }> {
    const { host, adminPort } = this.member(replica);
    const signal = AbortSignal.timeout(timeoutMs);
    try {
      const response = await fetch(`http://${host}:${adminPort}${path}`, { signal });
      return { code: response.status, text: await response.text() };
    } catch (error) {
      const server = this.server(replica);
      const exit = await Promise.race([server.exited, sleep(500)]);
      if (!exit) throw error;
      const { code, signal: by } = exit;
      throw new Error(`replica ${replica} has ended (${code ?? by}):\n${this.logTail(replica)}`);
    }
  }

  async status(replica: number, timeoutMs = 30_000): Promise<StatusDocument> {
    const { code, text } = await this.http(replica, "/status", timeoutMs);
    if (code !== 200) throw new Error(`replica ${replica}: /status answers ${code}: ${text}`);
    return JSON.parse(text) as StatusDocument;
  }

  /** The statuses of those that answer promptly. */
  async statuses(ids: readonly number[] = this.ids): Promise<StatusDocument[]> {
    const answers = await Promise.allSettled(ids.map((replica) => this.status(replica, SURVEY_MS_MAX)));
    return answers.flatMap((answer) => (answer.status === "fulfilled" ? [answer.value] : []));
  }

  /** Waits for a status that meets the condition, and returns it. */
  reports(replica: number, condition: (status: StatusDocument) => boolean, polling?: Polling): Promise<StatusDocument> {
    const probe = async () => {
      const status = await this.status(replica);
      return condition(status) && status;
    };
    return eventually(probe, { what: `replica ${replica} to report ${condition}`, ...polling });
  }

  votes(replica: number): Promise<StatusDocument> {
    return this.reports(replica, ({ state }) => state === "voting");
  }

  /** Waits until a replica votes, in this regency or a later one, and has executed what the others have now. */
  async isBack(replica: number, regency = 0, timeoutMs = 60_000): Promise<void> {
    const others = await this.statuses(this.ids.filter((id) => id !== replica));
    const target = Math.max(0, ...others.map(({ executed }) => executed));
    const isCurrent = (status: StatusDocument) =>
      status.state === "voting" && status.executed >= target && status.regency >= regency;
    await this.reports(replica, isCurrent, { timeoutMs, everyMs: 20 });
  }

  /**
   * Waits until f+1 of these replicas are in regency `from` or a later one, so that no liar or laggard names the
   * leader.
   */
  leadership({ from = 0, ids = this.ids } = {}): Promise<Pick<StatusDocument, "regency" | "leader">> {
    const probe = async () => {
      const credible = (await this.statuses(ids)).sort((a, b) => b.regency - a.regency)[this.file.f];
      return credible !== undefined && credible.regency >= from && credible;
    };
    return eventually(probe, { everyMs: 50, what: `regency ${from} at replicas ${ids.join(", ")}` });
  }

  /** The sum of a counter over all its labels. */
  async metric(replica: number, name: string, labels = ""): Promise<number> {
    const { text } = await this.http(replica, "/metrics");
    const lines = text.split("\n").filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `));
    const matching = lines.filter((line) => line.includes(labels));
    return matching.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" ") + 1)), 0);
  }

  /** What a replica refused, by label. */
  async faults(replica: number): Promise<{ source: string; from: string; code: string; count: number }[]> {
    const { text } = await this.http(replica, "/metrics");
    const pattern = /^quorate_rejected_total\{source="([^"]*)",from="([^"]*)",code="([^"]*)"\} (\d+)$/gm;
    return [...text.matchAll(pattern)].map(([, source = "", from = "", code = "", count = ""]) => ({
      source,
      from,
      code,
      count: Number(count),
    }));
  }

  /** Runs `kv` against this cluster: today's, unless `program` names another one. */
  kv(args: readonly string[], options: KvOptions = {}): Promise<Ended> {
    const { program = compiled("cli/main"), ...rest } = options;
    return run(program, ["--cluster", this.clusterPath, ...args], rest);
  }

  /** An SDK connection in this process, closed with the cluster. */
  async connect(options: Partial<ConnectOptions<string>> = {}): Promise<Kv<string>> {
    const kv = await connect({ cluster: this.clusterPath, timeoutMs: 20_000, codec: utf8, ...options });
    this.#connections.add(kv);
    return kv;
  }

  async connectBytes(options: Partial<ConnectOptions<Uint8Array>> = {}): Promise<Kv<Uint8Array>> {
    const kv = await connect({ cluster: this.clusterPath, timeoutMs: 20_000, codec: bytes, ...options });
    this.#connections.add(kv);
    return kv;
  }

  /** Waits until these replicas have executed the same instance with the same history, and gives that status. */
  async agreement(replicas: readonly number[] = this.ids, timeoutMs = 60_000): Promise<StatusDocument> {
    let last: readonly StatusDocument[] = [];
    const [first] = await eventually(
      async () => {
        last = await Promise.all(replicas.map((replica) => this.status(replica)));
        const names = new Set(last.map((status) => `${status.executed} ${status.historyDigest} ${status.revision}`));
        return names.size === 1 ? last : null;
      },
      { timeoutMs, what: () => `agreement of replicas ${replicas.join(", ")}: ${JSON.stringify(last)}` },
    );
    return first as StatusDocument;
  }

  /** Where every replica stands, for the report of a failed test. */
  async describe(): Promise<string> {
    const lines: string[] = [];
    for (const [replica, server] of this.#servers) {
      const answers = await Promise.allSettled([this.status(replica, SURVEY_MS_MAX), this.faults(replica)]);
      const known = answers.map((answer) =>
        answer.status === "fulfilled" ? JSON.stringify(answer.value) : "no answer",
      );
      lines.push(
        `replica ${replica}, ${server.ended ? "ended" : "running"}: ${known.join("\n")}`,
        this.logTail(replica),
      );
    }
    return lines.join("\n");
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#connections].map((connection) => connection.close()));
    await Promise.allSettled([...this.#servers.values()].map((server) => server.kill("SIGKILL")));
  }
}
