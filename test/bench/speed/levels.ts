/**
 * Compares the speed of puts at level 2, where the store keeps a history, with level 1. Two clusters of the same
 * release get the same load, in alternation, so that other work on the machine slows both. The order changes from round
 * to round, and the ratio is the median over the rounds.
 *
 *   npm run bench -- levels --seconds 5 --rounds 5
 */
import { median } from "../../../cli/bench/report.ts";
import { LEVEL_1, LEVEL_2 } from "../../support/levels.ts";
import { compiled } from "../../support/programs.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { type Measured, measuredBy } from "../load/bench-once.ts";

const MINUTES_MAX = 15;
const REQUEST_TIMEOUT_MS = 2_000;
/** Medians of a few rounds differ by this much without any reason. */
const RATIO_MIN = 0.97;

async function main(): Promise<void> {
  const options = numbersFrom({ seconds: 5, warmup: 1, rounds: 5, clients: 200, connections: 4, "value-bytes": 100 });
  const findings = new Findings();
  const sides: { readonly level: number; readonly cluster: BenchCluster; readonly rounds: Measured[] }[] = [];
  try {
    for (const level of [LEVEL_1, LEVEL_2]) {
      const start = { replicas: 4, requestTimeoutMs: REQUEST_TIMEOUT_MS, server: compiled("server/main") };
      sides.push({ level, cluster: await BenchCluster.start({ ...start, model: { level } }), rounds: [] });
    }
    for (let round = 0; round < options.rounds; round++) {
      for (const { cluster, rounds } of round % 2 === 0 ? sides : [...sides].reverse()) {
        rounds.push(await measuredBy(cluster.clusterPath, options, ["--value-bytes", String(options["value-bytes"])]));
      }
    }
  } finally {
    for (const { cluster } of sides) await cluster.close();
  }
  for (const { level, rounds } of sides) {
    const of = (figure: (one: Measured) => number): number => Math.round(median(rounds.map(figure)));
    const cpu = of(({ cpuMicrosPerOp: { client, replicas } }) => client + (replicas ?? Number.NaN));
    findings.note(`puts at level ${level}`, `${of(({ opsPerSecond }) => opsPerSecond)}/s, ${cpu} us of CPU each`);
  }
  const [before, after] = sides.map(({ rounds }) => rounds.map(({ opsPerSecond }) => opsPerSecond));
  const ratio = median((after ?? []).map((perSecond, round) => perSecond / (before?.[round] ?? Number.NaN)));
  findings.require("level 2 / level 1", `>= ${RATIO_MIN}`, ratio.toFixed(3), ratio >= RATIO_MIN);
  const errors = sides.flatMap(({ rounds }) => rounds).reduce((sum, one) => sum + one.errors, 0);
  findings.require("errors", "none", String(errors), errors === 0);
  conclude(findings, options.json);
}

await evaluate("levels", MINUTES_MAX, main);
