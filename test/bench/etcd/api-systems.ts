/** The two systems that serve etcd's API in a comparison: etcd, and `kv etcd` with its replicas. */
import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { cpuUsOfStat } from "../../../cli/bench/cpu.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { programsIn } from "../harness/programs.ts";
import { EtcdCluster, type EtcdPrograms } from "./etcd-cluster.ts";

const REQUEST_TIMEOUT_MS = 2_000;
const REPLICAS = 4;

export interface System {
  readonly name: string;
  readonly urls: readonly string[];
  /** The processes of the system, without the one that makes the load. */
  readonly pids: readonly number[];
  close(): Promise<void>;
}

/** In microseconds. */
export function cpuOf(pid: number): number {
  return cpuUsOfStat(readFileSync(`/proc/${pid}/stat`, "latin1")) ?? Number.NaN;
}

export async function startEtcd(programs: EtcdPrograms): Promise<System> {
  const cluster = await EtcdCluster.start(programs);
  const { urls, pids } = cluster;
  return { name: `etcd ${programs.version}, 3 members`, urls, pids, close: () => cluster.close() };
}

export async function startApiServer(): Promise<System> {
  const { server, kv } = programsIn("dist");
  const cluster = await BenchCluster.start({ replicas: REPLICAS, requestTimeoutMs: REQUEST_TIMEOUT_MS, server });
  const args = [fileURLToPath(kv), "--cluster", cluster.clusterPath, "etcd", "--listen", "127.0.0.1:0"];
  const apiServer = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
  const atExit = (): void => void apiServer.kill("SIGKILL");
  process.once("exit", atExit);
  const url = await readyUrl(apiServer);
  return {
    name: `kv etcd, ${REPLICAS} replicas`,
    urls: [url],
    pids: [apiServer.pid ?? 0, ...cluster.ids.map((id) => cluster.pid(id))],
    async close() {
      process.off("exit", atExit);
      apiServer.kill("SIGKILL");
      await cluster.close();
    },
  };
}

async function readyUrl({ stdout }: ChildProcess): Promise<string> {
  if (stdout) {
    for await (const line of createInterface({ input: stdout })) {
      if (line.startsWith("ready ")) return line.slice("ready ".length);
    }
  }
  throw new Error("kv etcd did not start");
}
