/**
 * Compares this tree with the best release for each workload, so that small losses cannot add up unnoticed. In each
 * round, every release gets the same closed loop, one after the other (interleaved.ts). Each is measured with its own
 * clients and a new cluster: the operating system distributes the processes of a cluster among the processors, and one
 * cluster can stay 20% faster than another one of the same release.
 *
 *   npm run bench -- against --etcd FILE --warmup 30 --rounds 5
 *   npm run bench -- against --workloads own-puts,own-gets --releases ec15e44a
 *   npm run bench -- against COMMIT --workloads large --mode cft --keys 1000
 *   npm run bench -- against COMMIT --clients 200 --connections 4 --value-bytes 1000
 *
 * Workloads: own-puts and own-gets (100 clients on their own connections), large (puts of 64 KiB), shared (1,000
 * clients on 50 connections), lone (one client), distant (ten clients at 50 ms), uplink (puts of 100 kB at 10 Mbit/s
 * and 80 ms). --clients, --connections and --value-bytes describe one of your own. A commit, or the folder of a built
 * checkout, replaces the releases. --etcd adds etcd to the table, and --releases none leaves only that.
 *
 * Each put chooses one of the keys at random, and the store is empty at first. So with 10,000 keys nearly all measured
 * puts overwrite a key, and with 1,000,000 keys most of them create one.
 */
import { KEYS_DEFAULT } from "../../../cli/bench/workload.ts";
import { cacheRelease, RELEASES, releasedPrograms } from "../../support/released-cache.ts";
import { type EtcdPrograms, findEtcd } from "../etcd/etcd-cluster.ts";
import type { EtcdLoad } from "../etcd/etcd-load.ts";
import { selected, startEtcd } from "../etcd/systems.ts";
import { BenchCluster, sizeFrom } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import {
  BENCH_FIGURES,
  type Case,
  compareInterleaved,
  type Rounds,
  ratioOf,
  reportErrors,
  THROUGHPUT,
} from "../harness/interleaved.ts";
import { Sites } from "../harness/sites.ts";
import { type Measured, measuredBy } from "../load/bench-once.ts";
import { benchWithKeys, type Release, takePlace, withRival, withRivals } from "./rivals.ts";

const MINUTES_MAX = 240;
const REQUEST_TIMEOUT_MS = 2_000;
/** Below this share of the best rival's throughput the evaluation fails: medians of a few rounds differ by so much. */
const RATIO_MIN = 0.97;
/** etcd is compiled ahead of time, and a longer warm-up would only enlarge its database. */
const ETCD_WARMUP_SECONDS_MAX = 6;
/** The first release does not encrypt, so it is compared only on request. */
const RIVALS = RELEASES.slice(1).join();

interface Workload extends Pick<EtcdLoad, "operation" | "clients" | "connections" | "valueBytes"> {
  readonly name: string;
  readonly sites?: Sites;
}

const PUTS = { operation: "put", clients: 100, connections: 100, valueBytes: 100 } as const;
const WORKLOADS: readonly Workload[] = [
  { ...PUTS, name: "own-puts" },
  { ...PUTS, name: "own-gets", operation: "get" },
  { ...PUTS, name: "large", connections: 4, valueBytes: 65_536 },
  { ...PUTS, name: "shared", clients: 1_000, connections: 50 },
  { ...PUTS, name: "lone", clients: 1, connections: 1 },
  { ...PUTS, name: "distant", clients: 10, connections: 10, sites: Sites.even(50) },
  {
    ...PUTS,
    name: "uplink",
    clients: 8,
    connections: 1,
    valueBytes: 100_000,
    sites: Sites.even(80).withLinks({ mbit: 10 }),
  },
];

const place = takePlace();
const options = numbersFrom({ seconds: 5, warmup: 8, rounds: 5, keys: KEYS_DEFAULT }, [
  ...(["workloads", "releases", "etcd", "mode", "replicas"] as const),
  ...(["clients", "connections", "value-bytes"] as const),
]);

function chosenWorkloads(): readonly Workload[] {
  const { clients, connections, "value-bytes": valueBytes } = options;
  if ((clients ?? connections ?? valueBytes) === undefined)
    return selected(WORKLOADS, ({ name }) => name, options.workloads);
  const given = {
    clients: Number(clients ?? 200),
    connections: Number(connections ?? 4),
    valueBytes: Number(valueBytes ?? 100),
  };
  return [{ ...PUTS, ...given, name: "puts" }];
}

function releaseCase({ name, kv, server }: Release, workload: Workload, folder: string): Case<Measured> {
  const { operation, valueBytes, sites = Sites.chosen() } = workload;
  // etcd's tool reads a single key. Some earlier commits do not know `--keys`.
  const keys = operation === "get" ? 1 : options.keys;
  const bench = keys === KEYS_DEFAULT ? { kv, args: [] } : benchWithKeys(kv, keys, folder);
  const what = [
    "--value-bytes",
    String(valueBytes),
    ...(operation === "get" ? ["--mix", "put=0,get=1"] : []),
    ...bench.args,
  ];
  const measure = (): Promise<Measured> =>
    BenchCluster.during({ ...sizeFrom(options), requestTimeoutMs: REQUEST_TIMEOUT_MS, server, sites }, (cluster) =>
      measuredBy(cluster.clusterPath, { ...options, ...workload }, what, bench.kv),
    );
  return { name, measure };
}

function etcdCase(programs: EtcdPrograms, workload: Workload): Case<Measured> {
  const warmup = Math.min(options.warmup, ETCD_WARMUP_SECONDS_MAX);
  const measure = async (): Promise<Measured> => {
    const etcd = await startEtcd(programs, workload.sites);
    const one = await etcd.measured({ ...options, ...workload, warmup }).finally(() => etcd.close());
    const latencyMs = { p50: one.p50Ms, p99: one.p99Ms, mean: (1_000 * workload.clients) / one.opsPerSecond };
    return { ...one, latencyMs, cpuMicrosPerOp: { client: 0, replicas: one.cpuMicrosPerOp } };
  };
  return { name: "etcd", measure };
}

async function compare(releases: readonly Release[], folder: string): Promise<void> {
  const findings = new Findings();
  const etcd = options.etcd === undefined ? [] : [findEtcd(options)];
  for (const workload of chosenWorkloads()) {
    process.stdout.write(`\n${workload.name}\n`);
    const cases = [
      ...releases.map((release) => releaseCase(release, workload, folder)),
      ...etcd.map((programs) => etcdCase(programs, workload)),
    ];
    const all = await compareInterleaved(cases, BENCH_FIGURES, options.rounds);
    reportErrors(all);
    const today = all[releases.length - 1] as Rounds<Measured>;
    const ratios = all.map((other) => ({ name: other.name, ratio: ratioOf(THROUGHPUT, today, other) }));
    const [best] = ratios.slice(0, releases.length - 1).sort((one, other) => one.ratio - other.ratio);
    if (best) {
      const what = `${workload.name}, relative to ${best.name}`;
      findings.require(what, `>= ${RATIO_MIN}`, best.ratio.toFixed(2), best.ratio >= RATIO_MIN);
    }
    for (const { name, ratio } of ratios.slice(releases.length))
      findings.note(`${workload.name}, relative to ${name}`, ratio.toFixed(2));
  }
  conclude(findings, options.json);
}

await evaluate("against", MINUTES_MAX, async () => {
  if (place !== undefined) return withRival(place, compare);
  const names = options.releases === "none" ? [] : selected(RELEASES, (name) => name, options.releases ?? RIVALS);
  for (const name of names) await cacheRelease(name);
  return withRivals(async () => names.map((name) => ({ name, ...releasedPrograms(name) })), compare);
});
