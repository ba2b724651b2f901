/**
 * The latency of one client's puts on four new replicas, in the first seconds and after a warm-up, compared with
 * skeleton.ts.
 *
 *   npm run bench -- lone-put --seconds 8 --warmup 30 --rounds 3
 */

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { bundled } from "../../support/bundled.ts";
import { freeBasePort } from "../../support/ports.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { type Case, compareInterleaved, type Figure, ratioOf } from "../harness/interleaved.ts";
import { programsIn } from "../harness/programs.ts";
import { measuredBy } from "../load/bench-once.ts";

const MINUTES_MAX = 30;
const REPLICAS = 4;
const REQUEST_TIMEOUT_MS = 2_000;

/** Median latencies. */
interface Latencies {
  readonly firstMs: number;
  readonly warmMs: number;
}

const FIGURES: readonly (Figure<Latencies> & { readonly ratioMax: number })[] = [
  { name: "p50 ms at first", digits: 2, of: ({ firstMs }) => firstMs, ratioMax: 1.5 },
  { name: "p50 ms when warm", digits: 2, of: ({ warmMs }) => warmMs, ratioMax: 1.3 },
];

function ofCluster(server: URL, { seconds, warmup }: { seconds: number; warmup: number }): Promise<Latencies> {
  return BenchCluster.during({ replicas: REPLICAS, requestTimeoutMs: REQUEST_TIMEOUT_MS, server }, async (cluster) => {
    const after = async (warmupSeconds: number): Promise<number> => {
      const load = { clients: 1, connections: 1, seconds, warmup: warmupSeconds };
      const { latencyMs, errors } = await measuredBy(cluster.clusterPath, load, []);
      if (errors > 0) throw new Error(`${errors} puts have failed`);
      return latencyMs.p50;
    };
    return { firstMs: await after(0), warmMs: await after(Math.max(0, warmup - seconds)) };
  });
}

/** The skeleton has so little code that one measurement serves for both figures. */
async function ofSkeleton(seconds: number): Promise<Latencies> {
  const file = fileURLToPath(await bundled(new URL("skeleton.ts", import.meta.url)));
  const { stdout } = await promisify(execFile)(process.execPath, [file, `${await freeBasePort()}`, `${seconds}`]);
  const { p50 } = JSON.parse(stdout) as { readonly p50: number };
  return { firstMs: p50, warmMs: p50 };
}

await evaluate("lone-put", MINUTES_MAX, async () => {
  const options = numbersFrom({ seconds: 8, warmup: 30, rounds: 3 });
  const { server } = programsIn("dist");
  if (!existsSync(server)) throw new Error("the compiled programs are missing; run: npm run build");
  const cases: Case<Latencies>[] = [
    { name: "skeleton", measure: () => ofSkeleton(options.seconds) },
    { name: "Quorate", measure: () => ofCluster(server, options) },
  ];
  const [skeleton, quorate] = await compareInterleaved(cases, FIGURES, options.rounds);
  if (!skeleton || !quorate) return;
  const findings = new Findings();
  for (const figure of FIGURES) {
    const ratio = ratioOf(figure, quorate, skeleton);
    const { name, ratioMax } = figure;
    findings.require(`${name}, divided by the skeleton's`, `at most ${ratioMax}`, ratio.toFixed(2), ratio <= ratioMax);
  }
  conclude(findings, options.json);
});
