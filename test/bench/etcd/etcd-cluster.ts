/**
 * Three etcd members on loopback with etcd's default settings, measured by etcd's own benchmark tool, or without it by
 * `loadFromNode`. Guarantees: every member has
 * ended and the folder is gone after `close`.
 */
import { type ChildProcess, type StdioOptions, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join, resolve } from "node:path";
import type { Readable } from "node:stream";
import { httpBytes } from "../../../admin/members/admin-port.ts";
import { cpuUsOfStat } from "../../../cli/bench/cpu.ts";
import { freeBasePort } from "../../support/ports.ts";
import { untilFound } from "../harness/bench-cluster.ts";
import { BACK_HOST, DelayProxy } from "../harness/delay-proxy.ts";
import { ownBytes } from "../harness/recovery-watch.ts";
import { Sites } from "../harness/sites.ts";
import { type EtcdFigures, type EtcdLoad, loadFromNode } from "./etcd-load.ts";

const MEMBERS = 3;
const HOST = "127.0.0.1";
const START_MS_MAX = 30_000;
const ANSWER_MS_MAX = 1_000;
const LAST_WORDS = 1_000;
/** Runs a member with its log in $0, says its process id, and ends it as soon as this process has ended in any way. */
const GUARD = '"$@" >"$0" 2>&1 </dev/null & echo $!; read -r _; kill -KILL $!; wait';
/** As long as the keys of `kv bench`. */
const KEY_BYTES = 14;
const KEYS = Array.from({ length: 10_000 }, (_, at) => `bench/${String(at).padStart(8, "0")}`);
const READ_KEY = KEYS[0] as string;
/** The tool reports a 99th percentile only of so many operations. */
const OPERATIONS_MIN = 200;
/** With fewer operations for each client, most clients would be idle at the end. */
const OPERATIONS_PER_CLIENT_MIN = 2;
/** Linux counts CPU time for /proc in hundredths of a second. */
const TICK_US = 10_000;

const VERSION = "v3.7.3";
export const HOW_TO_BUILD = `With Go, etcd and its benchmark tool can be built in an empty folder:

  go mod init etcd
  go get go.etcd.io/etcd/server/v3@${VERSION} go.etcd.io/etcd/v3/tools/benchmark@${VERSION}
  go build -o etcd go.etcd.io/etcd/server/v3
  go build -o benchmark go.etcd.io/etcd/v3/tools/benchmark

Then run: npm run bench -- peers --etcd FOLDER/etcd`;

export interface EtcdPrograms {
  readonly etcd: string;
  /** Null: the load comes from Node.js. */
  readonly benchmark: string | null;
  readonly version: string;
}

export interface EtcdMeasured extends EtcdFigures {
  /** Of the members and the program that makes the load together; NaN where there is no /proc. */
  readonly cpuMicrosPerOp: number;
}

/**
 * Finds etcd by these options, or on PATH, and the benchmark tool beside it. @throws Error that says how to get etcd,
 * or names a program that is not what the option says
 */
export function findEtcd(named: { readonly etcd?: string; readonly benchmark?: string }): EtcdPrograms {
  const folders = (process.env.PATH ?? "").split(delimiter).filter(Boolean);
  const etcd = named.etcd ?? folders.map((folder) => join(folder, "etcd")).find(existsSync);
  if (etcd === undefined)
    throw new Error(
      `etcd is not on PATH, and no --etcd FILE names it. Debian has it in the package etcd-server. ${HOW_TO_BUILD}`,
    );
  const { status, stdout } = spawnSync(resolve(etcd), ["--version"], { encoding: "utf8" });
  const version = /^etcd Version: (\S+)/m.exec(stdout ?? "")?.[1];
  if (status !== 0 || version === undefined) throw new Error(`${etcd} is not etcd. ${HOW_TO_BUILD}`);
  const benchmark = named.benchmark ?? join(dirname(realpathSync(etcd)), "benchmark");
  const found = existsSync(benchmark);
  if (!found && named.benchmark !== undefined) throw new Error(`there is no file ${benchmark}`);
  return { etcd: resolve(etcd), benchmark: found ? resolve(benchmark) : null, version };
}

export class EtcdCluster {
  readonly #programs: EtcdPrograms;
  readonly #folder = mkdtempSync(join(tmpdir(), "quorate-etcd-"));
  readonly #running = new Set<ChildProcess>();
  readonly proxy: DelayProxy | null;
  /** Clients use so many members. */
  #endpoints = MEMBERS;
  #members: readonly { readonly pid: number; readonly url: string }[] = [];

  /** However this process ends, by `process.exit` too. */
  readonly #atExit = (): void => {
    for (const { pid } of this.#members) {
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // It has ended already.
      }
    }
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  };

  private constructor(programs: EtcdPrograms, sites: Sites | null) {
    this.proxy = sites && new DelayProxy("etcd", sites);
    this.#programs = programs;
    process.once("exit", this.#atExit);
  }

  /** Resolves when every member is healthy. @throws Error with the end of the log of a member that is not */
  static async start(programs: EtcdPrograms, sites = Sites.chosen()): Promise<EtcdCluster> {
    const cluster = new EtcdCluster(programs, sites);
    try {
      await cluster.#start();
      return cluster;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  async #start(): Promise<void> {
    const base = await freeBasePort();
    const urls = Array.from({ length: MEMBERS }, (_, id) => ({
      client: `http://${HOST}:${base + 2 * id}`,
      peer: `http://${HOST}:${base + 2 * id + 1}`,
    }));
    await this.proxy?.add(urls.map((_, id) => ({ id, clientPort: base + 2 * id, peerPort: base + 2 * id + 1 })));
    const listened = (url: string): string => (this.proxy ? url.replace(HOST, BACK_HOST) : url);
    const all = urls.map(({ peer }, id) => `member-${id}=${peer}`).join(",");
    this.#members = await Promise.all(
      urls.map(async ({ client, peer }, id) => {
        const names = ["--name", `member-${id}`, "--data-dir", join(this.#folder, `member-${id}`)];
        const clients = ["--listen-client-urls", listened(client), "--advertise-client-urls", client];
        const peers = [
          "--listen-peer-urls",
          listened(peer),
          "--initial-advertise-peer-urls",
          peer,
          "--initial-cluster",
          all,
        ];
        const args = [this.#log(id), this.#programs.etcd, ...names, ...clients, ...peers];
        const guard = this.#spawned("/bin/sh", ["-c", GUARD, ...args], ["pipe", "pipe", "inherit"]);
        const [pid] = (await once(guard.stdout as Readable, "data")) as [Buffer];
        return { pid: Number(pid.toString()), url: client };
      }),
    );
    for (const [id, { url }] of this.#members.entries()) {
      const healthy = async (): Promise<true | null> => {
        const answer = await httpBytes(`${url}/health`, { timeoutMs: ANSWER_MS_MAX, bytesMax: 10_000 });
        return answer.problem === null && Buffer.from(answer.bytes).toString("utf8").includes('"true"') ? true : null;
      };
      await untilFound(START_MS_MAX, `etcd member ${id}`, healthy).catch((error: Error) => {
        throw new Error(`${error.message}: ${readFileSync(this.#log(id), "utf8").slice(-LAST_WORDS)}`);
      });
    }
  }

  #log(id: number): string {
    return join(this.#folder, `member-${id}.log`);
  }

  #spawned(program: string, args: readonly string[], stdio: StdioOptions): ChildProcess {
    const child = spawn(program, args, { stdio });
    this.#running.add(child);
    for (const event of ["exit", "error"]) child.once(event, () => this.#running.delete(child));
    return child;
  }

  /** Makes the first member the leader. Clients then use only this member, so that none of them pays for a detour. */
  async leadAtFirst(): Promise<void> {
    const statuses = await Promise.all(this.urls.map((url) => posted<EtcdStatus>(url, "maintenance/status", {})));
    const leader = statuses.findIndex(({ header, leader }) => header.member_id === leader);
    const targetID = statuses[0]?.header.member_id;
    if (leader !== 0) await posted(this.urls[leader], "maintenance/transfer-leadership", { targetID });
    this.#endpoints = 1;
  }

  /** @throws Error when an operation fails */
  async measured(load: EtcdLoad): Promise<EtcdMeasured> {
    if (load.operation === "get") await this.#write(READ_KEY, load.valueBytes);
    const { benchmark } = this.#programs;
    if (benchmark !== null && !load.fromNode) return await this.#measuredByTool(benchmark, load);
    const keys = load.operation === "put" ? KEYS : [READ_KEY];
    return await loadFromNode(load, { urls: this.urls.slice(0, this.#endpoints), keys, cpuUs: () => this.#cpuUs() });
  }

  /**
   * The tool stops after a number of operations, not after a time. So the warm-up also finds out how many operations
   * fill the measured time.
   */
  async #measuredByTool(tool: string, load: EtcdLoad): Promise<EtcdMeasured> {
    const first = await this.#run(tool, load, 0);
    const warm = await this.#run(tool, load, first.opsPerSecond * load.warmup);
    return await this.#run(tool, load, warm.opsPerSecond * load.seconds);
  }

  get urls(): readonly string[] {
    return this.#members.map(({ url }) => url);
  }

  get pids(): readonly number[] {
    return this.#members.map(({ pid }) => pid);
  }

  /** The largest member's memory, without files that are mapped; null where there is no /proc. */
  get memberBytes(): number | null {
    const bytes = this.#members.flatMap(({ pid }) => ownBytes(pid) ?? []);
    return bytes.length === 0 ? null : Math.max(...bytes);
  }

  /** The tool cannot write a key that its command line can name. */
  async #write(key: string, valueBytes: number): Promise<void> {
    const base64 = (bytes: Buffer): string => bytes.toString("base64");
    await posted(this.urls[0], "kv/put", {
      key: base64(Buffer.from(key)),
      value: base64(Buffer.alloc(valueBytes, "v")),
    });
  }

  async #run(tool: string, load: EtcdLoad, wanted: number): Promise<EtcdMeasured> {
    const { operation, valueBytes, clients, connections } = load;
    const total = Math.max(OPERATIONS_MIN, OPERATIONS_PER_CLIENT_MIN * clients, Math.round(wanted));
    const endpoints = this.urls.slice(0, this.#endpoints).join(",");
    const shared = [
      "--endpoints",
      endpoints,
      "--clients",
      String(clients),
      "--conns",
      String(connections),
      "--precise",
    ];
    const sizes = ["--key-size", String(KEY_BYTES), "--val-size", String(valueBytes)];
    const what = operation === "put" ? ["put", ...sizes, "--key-space-size", String(KEYS.length)] : ["range", READ_KEY];
    const before = this.#cpuUs();
    const child = this.#spawned(tool, [...shared, ...what, "--total", String(total)], ["ignore", "pipe", "pipe"]);
    const said = { out: "", err: "" };
    child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      said.out += text;
    });
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      said.err += text;
    });
    const [code] = (await once(child, "close")) as [number | null];
    if (code !== 0) throw new Error(`etcd's benchmark tool ended with ${code}: ${said.err.slice(-1_000)}`);
    return { ...figuresOf(said.out), cpuMicrosPerOp: (this.#cpuUs() - before) / total };
  }

  /** Of the members, this process, and the runs of the tool that have ended. */
  #cpuUs(): number {
    try {
      const members = this.#members.map(({ pid }) => cpuUsOfStat(readFileSync(`/proc/${pid}/stat`, "latin1")));
      return members.reduce<number>((sum, one) => sum + (one ?? Number.NaN), ownCpuUs());
    } catch {
      return Number.NaN;
    }
  }

  async close(): Promise<void> {
    const ended = [...this.#running].map((child) => once(child, "exit"));
    for (const child of this.#running) child.stdin ? child.stdin.end() : child.kill("SIGKILL");
    await Promise.all(ended);
    await this.proxy?.close();
    process.off("exit", this.#atExit);
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

interface EtcdStatus {
  readonly header: { readonly member_id: string };
  readonly leader: string;
}

/** @throws Error when etcd refuses */
async function posted<T>(url: string | undefined, path: string, body: object): Promise<T> {
  const answer = await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`etcd refused ${path}: ${await answer.text()}`);
  return (await answer.json()) as T;
}

/** utime, stime, cutime and cstime of this process. */
function ownCpuUs(): number {
  const stat = readFileSync("/proc/self/stat", "latin1");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) * TICK_US;
}

/** What the tool's report says. @throws Error with the report when an operation failed or a figure is missing */
export function figuresOf(report: string): EtcdFigures {
  const number = (pattern: RegExp): number => Number(pattern.exec(report)?.[1] ?? Number.NaN);
  const figures = {
    opsPerSecond: number(/Requests\/sec:\s+(\S+)/),
    p50Ms: number(/^\s*50% in (\S+) secs/m) * 1_000,
    p99Ms: number(/^\s*99% in (\S+) secs/m) * 1_000,
  };
  if (report.includes("Error distribution") || Object.values(figures).some(Number.isNaN)) {
    throw new Error(`etcd's benchmark tool reports:\n${report.trim()}`);
  }
  return figures;
}
