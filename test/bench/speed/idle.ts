/**
 * The CPU time of an idle replica beside that of another commit, or of the released package: without a client, and with
 * one that is connected and asks nothing (`kv etcd`). The clusters of four run at the same time, have executed one put,
 * and have settled. It needs Linux.
 *
 *   npm run bench -- idle COMMIT [--settle 20] [--seconds 15] [--rounds 3]
 *
 * Instead of a commit, the folder of a built checkout can be named.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { median } from "../../../cli/bench/report.ts";
import { run } from "../../support/programs.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { type Release, takePlace, withRival } from "./rivals.ts";

const MINUTES_MAX = 30;
const SIZE = { replicas: 4, requestTimeoutMs: 2_000 };
const RATIO_MAX = 0.5;
const CLIENT_SETTLE_MS = 5_000;

interface Running {
  readonly release: Release;
  readonly cluster: BenchCluster;
}

async function main(): Promise<void> {
  const place = takePlace();
  const options = numbersFrom({ settle: 20, seconds: 15, rounds: 3 });
  const findings = new Findings();
  const running: Running[] = [];
  const clients: ChildProcess[] = [];
  const endClients = (): void => {
    for (const client of clients) client.kill("SIGKILL");
  };
  process.once("exit", endClients);
  const compare = async (what: string): Promise<void> => {
    const rounds: number[][] = [];
    for (let round = 0; round < options.rounds; round++)
      rounds.push(await Promise.all(running.map(({ cluster }) => msPerSecond(cluster, options.seconds))));
    for (const [at, { release }] of running.entries())
      findings.note(
        `${what}: ${release.name}`,
        `${median(rounds.map((all) => all[at] as number)).toFixed(2)} ms a second`,
      );
    const ratio = median(rounds.map(([before, now]) => (now as number) / (before as number)));
    findings.require(`${what}: ratio`, `at most ${RATIO_MAX}`, ratio.toFixed(2), ratio <= RATIO_MAX);
  };
  await withRival(place, async (releases) => {
    try {
      for (const release of releases) {
        const cluster = await BenchCluster.start({ ...SIZE, server: release.server });
        running.push({ release, cluster });
        const put = await run(release.kv, [
          "--cluster",
          cluster.clusterPath,
          "--timeout",
          "30s",
          "put",
          "key",
          "value",
        ]);
        if (put.code !== 0) throw new Error(`${release.name}: ${put.stderr}`);
      }
      await sleep(options.settle * 1_000);
      await compare("no client");
      for (const { release, cluster } of running) {
        const args = [fileURLToPath(release.kv), "--cluster", cluster.clusterPath, "etcd", "--listen", "127.0.0.1:0"];
        clients.push(spawn(process.execPath, args, { stdio: "ignore" }));
      }
      await sleep(CLIENT_SETTLE_MS);
      await compare("an idle client");
      if (clients.some(({ exitCode }) => exitCode !== null)) throw new Error("a client has ended too early");
    } finally {
      endClients();
      await Promise.all(running.map(({ cluster }) => cluster.close()));
    }
  });
  conclude(findings, options.json);
}

/** The mean of the replicas. */
async function msPerSecond(cluster: BenchCluster, seconds: number): Promise<number> {
  const cpuMs = (): number => cluster.ids.reduce((sum, id) => sum + cpuMsOf(cluster.pid(id)), 0);
  const before = cpuMs();
  await sleep(seconds * 1_000);
  return (cpuMs() - before) / cluster.ids.length / seconds;
}

/** Of all threads. `/proc/PID/stat` counts in steps of 10 ms, which is too coarse here. */
function cpuMsOf(pid: number): number {
  const nsOf = (thread: string): number =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "latin1"), 10);
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + nsOf(thread), 0) / 1e6;
}

await evaluate("idle", MINUTES_MAX, main);
