/**
 * Shows what one difference does to the speed of puts. The variants get a closed loop of puts in alternation
 * (interleaved.ts), each time on a new cluster.
 *
 *   npm run bench -- replicas      7 replicas beside 4 (in crash mode 5 beside 3)
 *   npm run bench -- connections   1,000 clients beside 100, each with its own connections
 *   npm run bench -- collector     a leader that is slow with its collected answers (`--delay-ms`) or lies in them, beside a correct one
 *
 * All of them take --seconds, --warmup, --rounds, --clients, --connections, --value-bytes, --keys and --mode.
 */
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { KEYS_DEFAULT } from "../../../cli/bench/workload.ts";
import { bundled } from "../../support/bundled.ts";
import { BenchCluster, type BenchClusterOptions, sizeFrom, untilFound } from "../harness/bench-cluster.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { BENCH_FIGURES, type Case, compareInterleaved, reportErrors } from "../harness/interleaved.ts";
import { programsIn } from "../harness/programs.ts";
import { type Load, type Measured, measuredBy } from "../load/bench-once.ts";

const MINUTES_MAX = 120;
const REQUEST_TIMEOUT_MS = 2_000;
const START_MS_MAX = 60_000;
/** The leader of a new cluster. */
const LEADER = 0;
/** The clients have so long to notice a bad leader, before their latency counts. */
const NOTICE_SECONDS = 1;

const USUAL = {
  seconds: 6,
  warmup: 8,
  rounds: 3,
  clients: 100,
  connections: 100,
  "value-bytes": 100,
  keys: KEYS_DEFAULT,
};
type Options = typeof USUAL & { readonly mode?: string };

interface Variant {
  readonly name: string;
  readonly cluster?: Partial<BenchClusterOptions>;
  readonly load?: Partial<Load>;
  /** Runs at the same time as the load. */
  readonly meanwhile?: (cluster: BenchCluster) => Promise<void>;
}

function replicas(): Promise<void> {
  const options = numbersFrom(USUAL, ["mode"]);
  const sizes = options.mode === "cft" ? [3, 5] : [4, 7];
  return compare(
    options,
    sizes.map((n) => ({ name: `${n} replicas`, cluster: { replicas: n } })),
  );
}

/** The second variant has ten times as many clients and connections as the options say. */
function connections(): Promise<void> {
  const options = numbersFrom(USUAL, ["mode"]);
  const loads = [1, 10].map((factor) => ({
    clients: factor * options.clients,
    connections: factor * options.connections,
  }));
  return compare(
    options,
    loads.map((load) => ({ name: `${load.clients} clients`, load })),
  );
}

/** The measured time is longer than the 10 s after which clients try a bad leader again. */
async function collector(): Promise<void> {
  const options = numbersFrom({ ...USUAL, seconds: 12, warmup: 6, rounds: 2, "delay-ms": 100 }, ["mode"]);
  if (options.warmup < NOTICE_SECONDS) throw new Error(`--warmup must be at least ${NOTICE_SECONDS}`);
  const program = await bundled(new URL("./lying-collector.ts", import.meta.url));
  const ledBy = (way: string): Partial<BenchClusterOptions> => ({
    programs: new Map([[LEADER, { program, args: ["--way", way, "--delay-ms", String(options["delay-ms"])] }]]),
  });
  const turnBad = async (cluster: BenchCluster): Promise<void> => {
    // The warm-up begins with the first put.
    await untilFound(START_MS_MAX, "the first put", async () => {
      const [status] = await cluster.statuses([LEADER]);
      return Number(status?.revision) > 0 ? true : null;
    });
    await sleep((options.warmup - NOTICE_SECONDS) * 1_000);
    const { leader } = await cluster.leadership();
    if (leader !== LEADER) throw new Error(`replica ${LEADER} was replaced as the leader while it was correct`);
    cluster.signal(LEADER, "SIGUSR2");
  };
  await compare(options, [
    { name: "correct", cluster: ledBy("slow") },
    { name: "slow", cluster: ledBy("slow"), meanwhile: turnBad },
    { name: "lying", cluster: ledBy("lying"), meanwhile: turnBad },
  ]);
}

async function compare(options: Options, variants: readonly Variant[]): Promise<void> {
  const { server } = programsIn("dist");
  if (!existsSync(server)) throw new Error("the compiled programs are missing; run: npm run build");
  const usual = { ...sizeFrom(options), requestTimeoutMs: REQUEST_TIMEOUT_MS, server };
  const puts = ["--value-bytes", String(options["value-bytes"]), "--keys", String(options.keys)];
  const cases = variants.map(
    ({ name, cluster: differences, load, meanwhile }): Case<Measured> => ({
      name,
      measure: () =>
        BenchCluster.during({ ...usual, ...differences }, async (cluster) => {
          const bench = measuredBy(cluster.clusterPath, { ...options, ...load }, puts);
          const [measured] = await Promise.all([bench, meanwhile?.(cluster)]);
          return measured;
        }),
    }),
  );
  reportErrors(await compareInterleaved(cases, BENCH_FIGURES, options.rounds));
}

const COMPARISONS = new Map(Object.entries({ replicas, connections, collector }));

await evaluate("variants", MINUTES_MAX, async () => {
  const [name = ""] = process.argv.splice(2, 1);
  const comparison = COMPARISONS.get(name);
  if (!comparison) throw new Error(`the first argument must be one of ${[...COMPARISONS.keys()].join(", ")}`);
  await comparison();
});
