/**
 * Compares the speed of this release with that of the released package, or of another commit. In each round, both releases get the same
 * closed loop of puts, one after the other (in-turn.ts). Each release is measured with its own clients and a new cluster: the operating system
 * distributes the processes of a cluster among the processors, and one cluster can stay 20 % faster than another one of the same release.
 *
 *   npm run bench -- against --seconds 5 --rounds 7
 *   npm run bench -- against COMMIT --clients 100 --connections 100 --seconds 30 --rounds 5
 *   npm run bench -- against COMMIT --value-bytes 65536 --keys 1000
 *   npm run bench -- against COMMIT --mode cft --keys 1000000
 *
 * Instead of a commit, the folder of a built checkout can be named. Each put chooses one of the keys at random, and the store is empty at
 * first. So with 10,000 keys nearly all measured puts overwrite a key, and with 1,000,000 keys most of them create one.
 */
import { KEYS_DEFAULT } from "../../../cli/bench/workload.ts";
import { BenchCluster, sizeFrom } from "../harness/bench-cluster.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { BENCH_FIGURES, comparedInTurn, type Rounds, ratioOf, reportErrors, THROUGHPUT } from "../harness/in-turn.ts";
import { type Measured, measuredBy } from "../load/bench-once.ts";
import { benchWithKeys, takePlace, withRival } from "./rivals.ts";

const MINUTES_MAX = 120;
const REQUEST_TIMEOUT_MS = 2_000;
/** Below this share of the rival's throughput the evaluation fails: medians of a few rounds differ by so much. */
const RATIO_MIN = 0.97;

async function main(): Promise<void> {
  const place = takePlace();
  const usual = { seconds: 5, warmup: 8, rounds: 7, clients: 200, connections: 4, "value-bytes": 100 };
  const options = numbersFrom({ ...usual, keys: KEYS_DEFAULT }, ["mode", "replicas"]);
  const size = sizeFrom(options);
  const all = await withRival(place, (releases, folder) => {
    const cases = releases.map(({ name, kv, server }) => {
      // Some earlier commits do not know `--keys`.
      const bench = options.keys === KEYS_DEFAULT ? { kv, args: [] } : benchWithKeys(kv, options.keys, folder);
      const puts = ["--value-bytes", String(options["value-bytes"]), ...bench.args];
      const measure = (): Promise<Measured> =>
        BenchCluster.during({ ...size, requestTimeoutMs: REQUEST_TIMEOUT_MS, server }, (cluster) =>
          measuredBy(cluster.clusterPath, options, puts, bench.kv),
        );
      return { name, measure };
    });
    return comparedInTurn(cases, BENCH_FIGURES, options.rounds);
  });
  reportErrors(all);
  const [before, now] = all as [Rounds<Measured>, Rounds<Measured>];
  if (ratioOf(THROUGHPUT, now, before) < RATIO_MIN) process.exitCode = 1;
}

await evaluate("against", MINUTES_MAX, main);
