/**
 * What a cache and a listing cost in a large store: ten folders of `--keys` keys each, on four replicas. Figures are
 * medians over the rounds.
 *
 *   npm run bench -- readers --keys 100000 --rounds 5
 */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { median } from "../../../cli/bench/report.ts";
import { connect, type Kv, op } from "../../../client/index.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";

const FOLDERS = 10;
const PUTS_PER_TXN = 100;
const WRITERS = 20;

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

function usedBytes(): number {
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

async function timed(run: () => Promise<unknown>): Promise<number> {
  const since = performance.now();
  await run();
  return performance.now() - since;
}

async function fill(kv: Kv<string>, keys: number): Promise<void> {
  let next = 0;
  const put = () => op.put(`${next % FOLDERS}/key-${next++}`, "v".repeat(100));
  const write = async (): Promise<void> => {
    while (next < keys)
      await kv
        .txn()
        .do(...Array.from({ length: PUTS_PER_TXN }, put))
        .commit();
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}

async function loadCache(kv: Kv<string>, prefix: string): Promise<{ ms: number; bytes: number }> {
  const before = usedBytes();
  const since = performance.now();
  const cache = await kv.cache({ prefix });
  const loaded = { ms: performance.now() - since, bytes: usedBytes() - before };
  cache.close();
  return loaded;
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

async function main(): Promise<void> {
  const options = numbersFrom({ keys: 100_000, rounds: 5 });
  const findings = new Findings();
  const atMost = (name: string, limit: number, [one, other]: readonly number[][], unit: string): void => {
    const [a, b] = [median(one ?? []), median(other ?? [])];
    findings.require(
      name,
      `<= ${limit}`,
      `${(a / b).toFixed(2)} (${a.toFixed(1)} and ${b.toFixed(1)} ${unit})`,
      a / b <= limit,
    );
  };
  const cluster = await BenchCluster.start({
    replicas: 4,
    requestTimeoutMs: 10_000,
    server: programsIn("dist").server,
  });
  try {
    const kv = await connect({ cluster: cluster.clusterPath, timeoutMs: 60_000 });
    await fill(kv, FOLDERS * options.keys);
    const [ranges, small, large] = [
      [] as number[],
      [] as { ms: number; bytes: number }[],
      [] as { ms: number; bytes: number }[],
    ];
    await drain(kv.range());
    for (let round = 0; round < options.rounds; round++) {
      collect();
      ranges.push(await timed(() => drain(kv.range({ prefix: "3/" }))));
      small.push(await loadCache(kv, "3/"));
      if (round % 2 === 0) large.push(await loadCache(kv, ""));
    }
    atMost("cache / range", 1.2, [small.map(({ ms }) => ms), ranges], "ms");
    atMost(
      "ten times the keys, time",
      12,
      [large, small].map((all) => all.map(({ ms }) => ms)),
      "ms",
    );
    atMost(
      "ten times the keys, memory",
      12,
      [large, small].map((all) => all.map(({ bytes }) => bytes / 2 ** 20)),
      "MiB",
    );
    const [lists, gets] = [[] as number[], [] as number[]];
    for (let round = 0; round < 300; round++) {
      lists.push(await timed(() => drain(kv.list())));
      gets.push(await timed(() => kv.get("3/key-3")));
    }
    atMost("list of ten folders / get", 20, [lists, gets], "ms");
    await kv.close();
  } finally {
    await cluster.close();
  }
  conclude(findings, options.json);
}

await evaluate("readers", 20, main);
