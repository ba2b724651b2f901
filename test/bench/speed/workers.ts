/**
 * `npm run bench -- workers` compares a replica with `workers: 1` and one with `workers: 0`, for several kinds of puts.
 * The cluster has one replica, so that cores are left for its threads even on a small machine. The most important
 * figure is the CPU time of the event loop per put: if a machine has free cores, this time limits the throughput. It is
 * read from /proc, so the command needs Linux.
 *
 * Options: --seconds, --warmup, --rounds, and --replicas for a larger cluster, in which the leader's event loop is
 * measured.
 */
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { cpuUsOfStat } from "../../../cli/bench/cpu.ts";
import { BenchCluster, untilFound } from "../harness/bench-cluster.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { BENCH_FIGURES, type Case, compareInterleaved, type Figure, reportErrors } from "../harness/interleaved.ts";
import { programsIn } from "../harness/programs.ts";
import { type Load, type Measured, measuredBy } from "../load/bench-once.ts";

const MINUTES_MAX = 120;
const REQUEST_TIMEOUT_MS = 2_000;
const START_MS_MAX = 60_000;
/** The leader of a new cluster. */
const LEADER = 0;
/** The event loop is measured for this share of the measured time, so that the load surely still runs at the end. */
const SHARE = 0.8;

const WORKLOADS = [
  { clients: 100, connections: 100, valueBytes: 100 },
  { clients: 1_000, connections: 4, valueBytes: 100 },
  { clients: 100, connections: 4, valueBytes: 65_536 },
  { clients: 1, connections: 1, valueBytes: 100 },
] as const;

interface WithLoop extends Measured {
  readonly loopUsPerPut: number;
}

const FIGURES: readonly Figure<WithLoop>[] = [
  ...BENCH_FIGURES,
  { name: "event loop us/op", digits: 1, of: (one) => one.loopUsPerPut },
];

/**
 * Returns the CPU time of the leader's main thread for one put after the warm-up. Each put raises the revision by one.
 */
async function loopUsPerPut(cluster: BenchCluster, { warmup, seconds }: Load): Promise<number> {
  const pid = cluster.pid(LEADER);
  const sample = async (): Promise<{ puts: number; cpuUs: number }> => {
    const [status] = await cluster.statuses([LEADER]);
    const cpuUs = cpuUsOfStat(readFileSync(`/proc/${pid}/task/${pid}/stat`, "latin1")) ?? Number.NaN;
    return { puts: Number(status?.revision), cpuUs };
  };
  await untilFound(START_MS_MAX, "the first put", async () => ((await sample()).puts > 0 ? true : null));
  await sleep(warmup * 1_000);
  const before = await sample();
  await sleep(SHARE * seconds * 1_000);
  const after = await sample();
  return (after.cpuUs - before.cpuUs) / (after.puts - before.puts);
}

await evaluate("workers", MINUTES_MAX, async () => {
  const { replicas, rounds, ...times } = numbersFrom({ seconds: 6, warmup: 8, rounds: 3, replicas: 1 });
  const { server } = programsIn("dist");
  if (!existsSync(server)) throw new Error("the compiled programs are missing; run: npm run build");
  const usual = { replicas, requestTimeoutMs: REQUEST_TIMEOUT_MS, server };
  for (const { clients, connections, valueBytes } of WORKLOADS) {
    process.stdout.write(`\nclients: ${clients}, connections: ${connections}, bytes of a value: ${valueBytes}\n`);
    const load = { ...times, clients, connections };
    const cases = [0, 1].map(
      (workers): Case<WithLoop> => ({
        name: `workers: ${workers}`,
        measure: () =>
          BenchCluster.during({ ...usual, settings: { workers } }, async (cluster) => {
            const bench = measuredBy(cluster.clusterPath, load, ["--value-bytes", String(valueBytes)]);
            const [measured, loopUs] = await Promise.all([bench, loopUsPerPut(cluster, load)]);
            return { ...measured, loopUsPerPut: loopUs };
          }),
      }),
    );
    reportErrors(await compareInterleaved(cases, FIGURES, rounds));
  }
});
