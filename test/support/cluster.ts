/**
 * A local cluster for tests. Its processes are killed and its folder is removed when the test ends, however it ends.
 */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, onTestFinished, type TestContext } from "vitest";
import { clusterFileText } from "../../protocol/membership/cluster.ts";
import type { Mode } from "../../protocol/ordering/view.ts";
import type { NodeFile } from "../../server/config.ts";
import { type KvOptions, LocalCluster, type StartOptions, writeLocalCluster } from "./local-cluster.ts";
import { listenOn } from "./ports.ts";
import type { Ended } from "./programs.ts";
import { SOAK } from "./soak.ts";
import { TcpProxy } from "./tcp-proxy.ts";

/** By default, a correct leader keeps its place even if the machine stalls for seconds. */
export const PATIENT_MS = 5_000;
/** For tests that wait for a leader change. They must tolerate further changes. */
export const FAILOVER = { settings: { requestTimeoutMs: 1_000 } };

/** For tests in which the number of replicas does not matter. The gate starts only one. */
export const ANY_SIZE = { replicas: SOAK ? 4 : 1 };

/** Where replicas behind a proxy listen, on the same ports. */
const HOST_BEHIND = "127.0.0.2";
/** Every address of 127.0.0.0/8 is there without being set up. */
export const PROXY_WORKS = process.platform === "linux";

const { NODE_OPTIONS } = process.env;

type Cleanup = (context?: TestContext) => Promise<void> | void;
/** Registers cleanups, which run in reverse order. */
type Lifetime = (cleanup: Cleanup) => void;

/** A folder that is removed when the test ends. */
export function temporaryFolder(atEnd: Lifetime = onTestFinished): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-test-"));
  atEnd(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return folder;
}

/** Listens on a port of 127.0.0.1 until the test ends. */
export async function occupy(port: number): Promise<void> {
  const server = await listenOn(port);
  onTestFinished(() => new Promise<void>((resolve) => server.close(() => resolve())));
}

export interface NewCluster {
  readonly level?: number;
  readonly replicas?: number;
  readonly mode?: Mode;
  readonly clients?: "open" | "listed";
  readonly signedRequests?: boolean;
  /** Instances in a leader's turn: the malicious fault model, in which requests are signed. */
  readonly rotation?: number;
  /** Every link between replicas runs through `TestCluster.proxy`; clients and admin HTTP do not. */
  readonly proxied?: boolean;
  /** Of every replica, in MiB; by default what Node.js takes. */
  readonly heapMib?: number;
  /** Settings for every replica. */
  readonly settings?: Partial<NodeFile>;
  /** What `start` runs in place of one replica. It does not wait for that replica's links and vote. */
  readonly liar?: StartOptions & { readonly replica: number };
}

export class TestCluster extends LocalCluster {
  #proxy: TcpProxy | null = null;

  /** The cluster whose files are in `folder`/cluster; nothing runs yet. */
  static over(folder: string, settings: Partial<NodeFile> = {}, atEnd: Lifetime = onTestFinished): TestCluster {
    const cluster = new TestCluster(folder);
    for (const id of cluster.ids) cluster.configure(id, { requestTimeoutMs: PATIENT_MS, ...settings });
    atEnd(async (context) => {
      if (context?.task.result?.state === "fail") console.error(await cluster.describe());
      await cluster.close();
      await cluster.#proxy?.close();
    });
    return cluster;
  }

  /** The files of a new cluster; nothing runs yet. */
  static async create(options: NewCluster = {}, atEnd?: Lifetime): Promise<TestCluster> {
    const { proxied, settings, heapMib = null, ...founding } = options;
    const model = founding.rotation === undefined ? {} : ({ faultModel: "malicious", signedRequests: true } as const);
    const folder = temporaryFolder(atEnd);
    await writeLocalCluster(folder, { ...founding, ...model });
    const cluster = TestCluster.over(folder, settings, atEnd);
    cluster.heapMib = heapMib;
    if (proxied) await cluster.#moveBehindProxy();
    return cluster;
  }

  /** A new cluster in which all links are up and all replicas vote. */
  static async start({ liar, ...options }: NewCluster = {}, atEnd?: Lifetime): Promise<TestCluster> {
    const cluster = await TestCluster.create(options, atEnd);
    await cluster.launchAll((id) => (id === liar?.replica ? liar : {}));
    await cluster.formed(cluster.ids.filter((id) => id !== liar?.replica));
    return cluster;
  }

  /** One cluster for those tests of a file that break nothing. It starts on first use. */
  static shared(options?: NewCluster): () => Promise<TestCluster> {
    const cleanups: Cleanup[] = [];
    let started: Promise<TestCluster> | undefined;
    afterAll(async () => {
      for (const cleanup of cleanups.reverse()) await cleanup();
    });
    return () => (started ??= TestCluster.start(options, (cleanup) => cleanups.push(cleanup)));
  }

  /**
   * The gate runs today's `kv` in this process, which saves its start, unless the test has set up child processes with
   * `NODE_OPTIONS`.
   */
  override async kv(args: readonly string[], options: KvOptions = {}): Promise<Ended> {
    if (SOAK || options.program || process.env.NODE_OPTIONS !== NODE_OPTIONS) return super.kv(args, options);
    const { kv } = await import("../unit/cli/streams.ts");
    const { code, out, err } = await kv(["--cluster", this.clusterPath, ...args], { stdin: options.stdin ?? "" });
    return { code, signal: null, stdout: out, stderr: err };
  }

  /** The network between the replicas, of a cluster that was created with `proxied`. */
  get proxy(): TcpProxy {
    if (!this.#proxy) throw new Error("this cluster was created without a proxy");
    return this.#proxy;
  }

  async #moveBehindProxy(): Promise<void> {
    const { members } = this.file;
    this.#proxy = await TcpProxy.open(
      members.map(({ id, host, peerPort: port }) => ({ id, front: { host, port }, back: { host: HOST_BEHIND, port } })),
    );
    for (const id of this.ids) this.configure(id, { listen: { host: HOST_BEHIND } });
    this.file = { ...this.file, members: members.map((member) => ({ ...member, host: HOST_BEHIND })) };
    this.clusterPath = join(this.directory, "reached.json");
    writeFileSync(this.clusterPath, clusterFileText(this.file));
  }
}
