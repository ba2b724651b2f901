/**
 * A local cluster for benchmarks: any release, started by its launcher, optionally behind a delaying proxy. `close`
 * removes its folder.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import type { NewCluster } from "../../../cli/local/write-cluster.ts";
import { JOIN_FILE } from "../../../cli/local/write-member.ts";
import type { ClusterFile } from "../../../protocol/membership/cluster.ts";
import { memberSchema } from "../../../protocol/membership/cluster-schemas.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import type { StatusDocument } from "../../../protocol/status.ts";
import type { NodeFile } from "../../../server/config.ts";
import { eventually } from "../../support/eventually.ts";
import { LocalCluster, type StartOptions, writeLocalCluster } from "../../support/local-cluster.ts";
import { freeBasePort, HOST } from "../../support/ports.ts";
import type { Program } from "../../support/programs.ts";
import { BACK_HOST, DelayProxy } from "./delay-proxy.ts";
import { Sites } from "./sites.ts";

const DETAIL_MS_MAX = 5_000;
const KV_MS_MAX = 120_000;

export interface BenchClusterOptions {
  readonly replicas: number;
  readonly mode?: Mode;
  readonly requestTimeoutMs: number;
  readonly server: URL;
  /** The fault model, if it is not the plain one, and the level, if it is not the newest one. */
  readonly model?: Partial<Pick<NewCluster, "signedRequests" | "faultModel" | "rotation" | "level">>;
  /** Who may be a client: by default the one whose key lies beside the cluster file. */
  readonly clients?: "open" | "listed";
  /** Further settings of every replica. */
  readonly settings?: Partial<NodeFile>;
  /** Puts a delaying proxy before the ports for clients and replicas. Default: `Sites.chosen()`. */
  readonly sites?: Sites | null;
  /** What runs instead of `server` for some replicas. */
  readonly programs?: ReadonlyMap<number, StartOptions>;
}

export class BenchCluster extends LocalCluster {
  readonly #options: BenchClusterOptions;
  readonly proxy: DelayProxy | null;
  readonly #removeFolder = (): void => rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });

  private constructor(folder: string, options: BenchClusterOptions) {
    super(folder);
    this.#options = options;
    this.proxy = options.sites ? new DelayProxy("quorate", options.sites) : null;
    process.once("exit", this.#removeFolder);
  }

  /** @throws Error with the log of a replica that did not start */
  static async start(options: BenchClusterOptions): Promise<BenchCluster> {
    const { replicas, clients = "listed", mode = "bft", model, programs } = options;
    const folder = mkdtempSync(join(tmpdir(), "quorate-bench-"));
    await writeLocalCluster(folder, { ...model, replicas, clients, mode });
    const cluster = new BenchCluster(folder, { sites: Sites.chosen(), ...options });
    try {
      await cluster.#prepare(cluster.file.members);
      await cluster.launchAll();
      await cluster.formed(cluster.ids.filter((id) => !programs?.has(id)));
      return cluster;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  /** Starts a cluster that exists only while `use` runs. */
  static async during<T>(options: BenchClusterOptions, use: (cluster: BenchCluster) => Promise<T>): Promise<T> {
    const cluster = await BenchCluster.start(options);
    try {
      return await use(cluster);
    } finally {
      await cluster.close();
    }
  }

  async #prepare(members: ClusterFile["members"]): Promise<void> {
    const { requestTimeoutMs, settings } = this.#options;
    const behindProxy = this.proxy ? { listen: { host: BACK_HOST, adminHost: HOST } } : {};
    // Older releases may not know the setting `admin`.
    for (const { id } of members)
      this.configure(id, { admin: undefined, requestTimeoutMs, ...behindProxy, ...settings });
    await this.proxy?.add(members);
  }

  /** The compiled server runs as an executable, so that its launcher sets the heap size. */
  override launch(id: number): Program {
    const { server, programs } = this.#options;
    const program = server.href.endsWith("/server/main.js") ? fileURLToPath(server) : server;
    const env = { PATH: `${dirname(process.execPath)}${delimiter}${process.env.PATH}` };
    return super.launch(id, { program, env, ...programs?.get(id) });
  }

  pid(id: number): number {
    return this.server(id).pid;
  }

  /** Null if the replica does not answer. */
  detail(id: number): Promise<StatusDocument | null> {
    return this.status(id, DETAIL_MS_MAX).catch(() => null);
  }

  /** Prepares a replica with `kv init --join` and starts it: it waits to be invited. */
  async startJoining(kv: URL, id: number): Promise<void> {
    const home = this.home(id);
    const basePort = String(await freeBasePort());
    await this.#kv(kv, ["init", "--join", "--dir", home, "--id", String(id), "--base-port", basePort]);
    await this.#prepare([this.#joining(id)]);
    await this.startOne(id);
  }

  /** `kv view add` of a replica that was started to join, until it is a member. @throws Error with what `kv` said */
  async addToView(kv: URL, id: number): Promise<void> {
    await this.#kv(kv, ["view", "add", join(this.home(id), JOIN_FILE), "--yes"]);
    this.file = { ...this.file, members: [...this.file.members, this.#joining(id)] };
  }

  #joining(id: number): ClusterFile["members"][number] {
    const { member } = JSON.parse(readFileSync(join(this.home(id), JOIN_FILE), "utf8")) as { member: unknown };
    return memberSchema.parse(member);
  }

  /** `kv view remove`: that replica is to end by itself then. @throws Error with what `kv` said */
  async removeFromView(kv: URL, id: number): Promise<void> {
    await this.#kv(kv, ["view", "remove", String(id), "--yes"]);
    this.file = { ...this.file, members: this.file.members.filter((member) => member.id !== id) };
  }

  async #kv(kv: URL, args: readonly string[]): Promise<void> {
    const done = await this.kv(args, { program: kv, timeoutMs: KV_MS_MAX });
    if (done.code !== 0) throw new Error(`kv ${args.join(" ")}: exit code ${done.code}: ${done.stderr.trim()}`);
  }

  override async close(): Promise<void> {
    await super.close();
    await this.proxy?.close();
    process.off("exit", this.#removeFolder);
    this.#removeFolder();
  }
}

/**
 * Reads the options `--mode` and `--replicas`. By default the cluster tolerates one fault.
 * @throws Error when an option is wrong
 */
export function sizeFrom(options: { readonly mode?: string; readonly replicas?: string }): {
  mode: Mode;
  replicas: number;
} {
  const { mode = "bft" } = options;
  if (mode !== "bft" && mode !== "cft") throw new Error("--mode must be bft or cft");
  const replicas = Number(options.replicas ?? (mode === "bft" ? 4 : 3));
  if (!Number.isInteger(replicas)) throw new Error("--replicas must be a whole number");
  return { mode, replicas };
}

/** Polls often, because benchmarks measure how long the wait takes. */
export function untilFound<T>(
  timeoutMs: number,
  what: string,
  probe: () => Promise<T>,
): Promise<Exclude<T, null | false>> {
  return eventually(probe, { timeoutMs, what, everyMs: 20 });
}
