/**
 * Measures what the tree of a mirrored prefix costs a replica: puts, memory, and the time of a start. The cluster has
 * one replica, because the others would do the same. Three cases alternate: another commit; today's replica, which
 * mirrors another prefix; and today's replica, which mirrors the prefix of all keys. Each trial starts from a copy of
 * the same data, and then overwrites random keys.
 *
 *   npm run bench -- trees COMMIT
 *   npm run bench -- trees --keys 100000 --rounds 5 --seconds 10
 *
 * Instead of a commit, the folder of a built checkout can be named. It must know level 6. Without either, the first
 * case is today's replica without the setting `mirrored`.
 */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parse as parseYaml, stringify as yamlText } from "yaml";
import { median } from "../../../cli/bench/report.ts";
import { keyOf } from "../../../cli/bench/workload.ts";
import { bytes, connect, type Kv, op } from "../../../client/index.ts";
import { BenchCluster, untilFound } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import {
  type Case,
  compareInterleaved,
  type Figure,
  type Rounds,
  ratioOf,
  reportErrors,
} from "../harness/interleaved.ts";
import { programsIn } from "../harness/programs.ts";
import { type Load, type Measured, measuredBy } from "../load/bench-once.ts";
import { type Release, takePlace, withRival } from "./rivals.ts";

const MINUTES_MAX = 60;
const WAIT_MS_MAX = 600_000;
const REPLICA = 0;
const PUTS_PER_TXN = 500;
const AT_ONCE = 8;

interface Options extends Load {
  readonly keys: number;
  readonly rounds: number;
  readonly "value-bytes": number;
  /** Seconds without load before the memory is read. */
  readonly settle: number;
}

interface Trial extends Measured {
  readonly startSeconds: number;
  /** Since the start began; NaN without a tree, like `treeBytes`. */
  readonly headSeconds: number;
  /** Of the process, when it has settled. */
  readonly memoryBytes: number;
  /** As the replica reports it. */
  readonly treeBytes: number;
  /** The most that were seen during the puts. */
  readonly waitingCuts: number;
}

const PUTS: Figure<Trial> = { name: "puts/s", digits: 0, of: (trial) => trial.opsPerSecond };
const START: Figure<Trial> = { name: "start s", digits: 1, of: (trial) => trial.startSeconds };
const FIGURES: readonly Figure<Trial>[] = [
  PUTS,
  { name: "p99 ms", digits: 1, of: (trial) => trial.latencyMs.p99 },
  { name: "replica's CPU us/put", digits: 1, of: (trial) => trial.cpuMicrosPerOp.replicas ?? Number.NaN },
  START,
  { name: "MiB", digits: 0, of: (trial) => trial.memoryBytes / 2 ** 20 },
];

async function withClient(cluster: BenchCluster, use: (kv: Kv<Uint8Array>) => Promise<unknown>): Promise<void> {
  const kv = await connect({ cluster: cluster.clusterPath, timeoutMs: WAIT_MS_MAX, codec: bytes });
  await use(kv).finally(() => kv.close());
}

/**
 * Writes every key of `kv bench` once, in a scattered order, and leaves a copy of the data beside the stopped replica.
 */
async function fill(cluster: BenchCluster, { keys, "value-bytes": valueBytes }: Options): Promise<void> {
  const order = Uint32Array.from({ length: keys }, (_, index) => index);
  for (let at = keys - 1; at > 0; at--) {
    const other = Math.floor(Math.random() * (at + 1));
    [order[at], order[other]] = [order[other] ?? 0, order[at] ?? 0];
  }
  const value = Uint8Array.from({ length: valueBytes }, () => 32 + Math.floor(Math.random() * 95));
  let next = 0;
  const write = async (kv: Kv<Uint8Array>): Promise<void> => {
    while (next < keys) {
      const puts = [...order.subarray(next, next + PUTS_PER_TXN)].map((index) => op.put(keyOf(index), value));
      next += PUTS_PER_TXN;
      await kv
        .txn()
        .do(...puts)
        .commit();
    }
  };
  await withClient(cluster, (kv) => Promise.all(Array.from({ length: AT_ONCE }, () => write(kv))));
  process.kill(cluster.pid(REPLICA), "SIGTERM");
  await cluster.server(REPLICA).exited;
  cpSync(join(cluster.home(REPLICA), "data"), join(cluster.folder, "filled"), { recursive: true });
}

function reset(cluster: BenchCluster, prefix: string | null): void {
  const [data, file] = ["data", "node.yaml"].map((name) => join(cluster.home(REPLICA), name)) as [string, string];
  rmSync(data, { recursive: true });
  cpSync(join(cluster.folder, "filled"), data, { recursive: true });
  const { mirrored: _, ...node } = parseYaml(readFileSync(file, "utf8")) as { mirrored?: string[] };
  writeFileSync(file, yamlText(prefix === null ? node : { ...node, mirrored: [prefix] }));
}

async function runTrial(cluster: BenchCluster, kv: URL, prefix: string | null, options: Options): Promise<Trial> {
  reset(cluster, prefix);
  const sinceMs = performance.now();
  const seconds = (): number => (performance.now() - sinceMs) / 1_000;
  const tree = async () => (await cluster.detail(REPLICA))?.mirrored?.[0];
  await cluster.startOne(REPLICA);
  await cluster.isBack(REPLICA, 0, WAIT_MS_MAX);
  const startSeconds = seconds();
  await withClient(cluster, (client) =>
    untilFound(WAIT_MS_MAX, "a head", async () => {
      await client.put("tick", new Uint8Array(1));
      await pause(100);
      return prefix === null || ((await tree())?.headTimeMs ?? null);
    }),
  );
  const headSeconds = prefix === null ? Number.NaN : seconds();
  // The garbage of the start and of its checkpoint can be as large as the tree, until V8 collects it in an idle time.
  await pause(options.settle * 1_000);
  // RssAnon leaves out the tables of LevelDB, which the system may drop from memory at any time.
  const status = readFileSync(`/proc/${cluster.pid(REPLICA)}/status`, "utf8");
  const memoryBytes = 1_024 * Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1]);
  const treeBytes = (await tree())?.bytes ?? Number.NaN;

  const puts = ["--keys", String(options.keys), "--value-bytes", String(options["value-bytes"])];
  const measuring = measuredBy(cluster.clusterPath, options, puts, kv);
  let waitingCuts = 0;
  while ((await Promise.race([measuring, pause(1_000, null)])) === null) {
    waitingCuts = Math.max(waitingCuts, (await tree())?.waitingCuts ?? 0);
  }
  await cluster.kill(REPLICA);
  return { ...(await measuring), startSeconds, headSeconds, memoryBytes, treeBytes, waitingCuts };
}

async function compare(rival: Release | undefined, options: Options): Promise<Rounds<Trial>[]> {
  const today = programsIn("dist");
  const clusters: BenchCluster[] = [];
  const filled = async (server: URL): Promise<BenchCluster> => {
    process.stderr.write(`writing ${options.keys} keys\n`);
    const cluster = await BenchCluster.start({ replicas: 1, requestTimeoutMs: 10_000, server });
    clusters.push(cluster);
    await fill(cluster, options);
    return cluster;
  };
  try {
    const own = await filled(today.server);
    const other = rival ? await filled(rival.server) : own;
    const cases: Case<Trial>[] = [
      { name: rival?.name ?? "no tree", measure: () => runTrial(other, (rival ?? today).kv, null, options) },
      { name: "outside", measure: () => runTrial(own, today.kv, "pub/", options) },
      { name: "mirrored", measure: () => runTrial(own, today.kv, "bench/", options) },
    ];
    return await compareInterleaved(cases, FIGURES, options.rounds);
  } finally {
    for (const cluster of clusters) await cluster.close();
  }
}

function findingsOf(all: readonly Rounds<Trial>[], { keys }: Options): Findings {
  const [before, outside, mirrored] = all as [Rounds<Trial>, Rounds<Trial>, Rounds<Trial>];
  const medianOf = ({ rounds }: Rounds<Trial>, field: "memoryBytes" | "treeBytes" | "headSeconds"): number =>
    median(rounds.map((each) => each[field]));
  const findings = new Findings();
  const [beside, under] = [ratioOf(PUTS, outside, before), ratioOf(PUTS, mirrored, before)];
  findings.require("puts outside mirrored prefixes", "at least 0.95", beside.toFixed(3), beside >= 0.95);
  findings.require("puts under a mirrored prefix", "at least 0.5", under.toFixed(3), under >= 0.5);
  const cuts = Math.max(...mirrored.rounds.map(({ waitingCuts }) => waitingCuts));
  findings.note("cuts that waited meanwhile", `up to ${cuts}`);
  const perKey = (medianOf(mirrored, "memoryBytes") - medianOf(before, "memoryBytes")) / keys;
  findings.require("more memory of the process, in bytes for a key", "at most 130", perKey.toFixed(0), perKey <= 130);
  findings.note("the same as the replica reports it", (medianOf(mirrored, "treeBytes") / keys).toFixed(0));
  const start = ratioOf(START, mirrored, before);
  findings.require("time of a start", "at most 1.5", start.toFixed(3), start <= 1.5);
  findings.note("from the start to the first head", `${medianOf(mirrored, "headSeconds").toFixed(1)} s`);
  return findings;
}

async function main(): Promise<void> {
  const place = takePlace();
  const usual = { keys: 1_000_000, rounds: 3, seconds: 5, warmup: 4, clients: 200, connections: 4, "value-bytes": 100 };
  const options = numbersFrom({ ...usual, settle: 40 });
  const all = await (place === undefined
    ? compare(undefined, options)
    : withRival(place, ([rival]) => compare(rival, options)));
  reportErrors(all);
  conclude(findingsOf(all, options), options.json);
}

await evaluate("trees", MINUTES_MAX, main);
