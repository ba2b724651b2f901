/**
 * The names that `npm run bench` knows. The first comment of each program says what it measures, and with which
 * options.
 */
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** By name: the program, and a line for the list. */
export const BENCHMARKS: ReadonlyMap<string, readonly [program: string, about: string]> = new Map([
  ["all", ["all.ts", "every figure of docs/performance.md, in under an hour"]],
  ["peers", ["etcd/peers.ts", "throughput, latency, CPU time and memory of both modes beside etcd"]],
  ["interfaces", ["interfaces/main.ts", "everyday tasks through the SDK, kv and kv etcd, each beside etcd"]],
  ["distance", ["etcd/distance.ts", "the latency over distance in round trips, beside etcd"]],
  ["bandwidth", ["etcd/bandwidth.ts", "large writes and recovery on links of limited bandwidth, compared with etcd"]],
  ["etcd-api", ["etcd/etcd-api.ts", "a program for etcd, on kv etcd and on etcd itself"]],
  ["etcd-range", ["etcd/etcd-range.ts", "the CPU time of a list of 300 MB, on kv etcd and on etcd itself"]],
  [
    "one-key",
    ["etcd/one-key.ts", "200 callers on one key: put, increment, append, update, and etcd's compare-and-swap"],
  ],
  [
    "against",
    ["speed/against.ts", "seven workloads, compared with the best release for each, another commit, or etcd"],
  ],
  ["instructions", ["instructions/main.ts", "the instructions per operation of client, leader and follower"]],
  ["memory", ["capacity/memory.ts", "the memory of a replica during and after three minutes of load"]],
  [
    "lone-put",
    ["speed/lone-put.ts", "the latency of one client in the first seconds and when warm, beside a yardstick"],
  ],
  ["idle", ["speed/idle.ts", "the CPU time of an idle replica beside that of another commit"]],
  ["modes", ["speed/modes.ts", "crash mode beside the normal mode, for f = 1 to 3"]],
  ["mirror", ["speed/mirror.ts", "proven reads from a mirror and through nginx, and what they cost the replicas"]],
  ["malicious", ["speed/malicious.ts", "what the malicious fault model costs, and what it does about a slow leader"]],
  ["workers", ["speed/workers.ts", "the event loop's CPU time per put, with and without a worker thread"]],
  ["intake", ["speed/intake.ts", "the check of requests alone, with 0, 1 and 2 worker threads"]],
  ["overload", ["capacity/overload.ts", "twice the load that saturates, and ten clients beside a flood"]],
  ["watchers", ["capacity/watchers.ts", "how fast changes reach 1,000 watchers, and what a watcher costs the writers"]],
  ["readers", ["capacity/readers.ts", "a cache compared with a range, and a listing with a get, among 1,000,000 keys"]],
  ["long-run", ["capacity/long-run.ts", "whether memory, descriptors and disk stay flat during an hour of mixed use"]],
  ["leases", ["capacity/leases.ts", "what 100,000 leases cost, and how exactly they end"]],
  [
    "start",
    ["capacity/start.ts", "the start and the memory of a replica with 1,000,000 keys, in one version and in ten"],
  ],
  ["leader-kill", ["faults/leader-kill.ts", "how long writes stop when the leader is killed or frozen"]],
  ["power-cuts", ["faults/power-cuts.ts", "how long writes stop when all replicas are killed at once"]],
  ["scale", ["scale/scale.ts", "restart, recovery, backup, restore and lists with many keys, compared with etcd"]],
  ["stopped", ["faults/stopped.ts", "how fast a replica catches up after it was frozen for a minute"]],
  ["lying-donors", ["faults/lying-donors.ts", "the recovery of a replica whose donors lie"]],
  ["timeline", ["timeline/timeline.ts", "a plot of the throughput while replicas are added, killed and removed"]],
  ["timeline-plot", ["timeline/timeline-plot.ts", "draws that plot again from its data"]],
  ["check-history", ["faults/check-history.ts", "checks a recorded history for linearizability"]],
]);

/** The path of the program. @throws Error if the name is unknown */
export function programOf(name: string): string {
  const file = BENCHMARKS.get(name)?.[0];
  if (file === undefined) throw new Error(`there is no benchmark "${name}"; npm run bench lists the names`);
  return fileURLToPath(new URL(file, import.meta.url));
}

export function helpOf(name: string): string {
  const [comment = ""] = readFileSync(programOf(name), "utf8").split("*/");
  return comment.replace(/^(?:\/\*\*| \*) ?/gm, "").trim();
}

/** Starts Node.js. A signal that ends this process goes to the child, which ends its clusters. */
export function startProgram(
  command: readonly [file: string, ...args: string[]],
  stdio: StdioOptions,
  env: NodeJS.ProcessEnv = {},
): ChildProcess {
  const child = spawn(process.execPath, command, { stdio, env: { ...process.env, ...env } });
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    const forward = (): void => void child.kill(signal);
    process.on(signal, forward);
    child.once("exit", () => process.off(signal, forward));
  }
  return child;
}
