/** The program that main.ts runs. */
import { parseArgs } from "node:util";
import { searchBoundaries } from "./boundary-search.ts";
import { type CpuOptions, replayCpu, searchCpu } from "./oracles/cpu.ts";
import { CpuGauge } from "./oracles/gauges.ts";
import type { Report, Run } from "./oracles/report.ts";
import { searchTwin } from "./oracles/twin.ts";

const USAGE = "usage: npm run fuzz -- SECONDS [SEED] [--oracle twin|cpu] [--case ID] [--trace]";

/** With an `id`, an oracle replays that case. */
type Oracle = (run: Run, id: string | undefined) => Promise<Report>;

async function cpu(run: Run, id: string | undefined): Promise<Report> {
  const gauge = new CpuGauge();
  const scale = { itemsMax: 100_000, bytesMax: 42_000_000 };
  const options: CpuOptions = { gauge, scale, oracle: "cpu", casesPerScene: 400 };
  const report = await (id ? replayCpu(id, run.say, options) : searchCpu(run, options));
  run.say(`the last unit took ${gauge.unitMs.toFixed(0)} ms`);
  return report;
}

const ORACLES: Readonly<Record<string, Oracle>> = {
  twin: (run, id) => searchTwin(id ? { ...run, seed: Number(id), goesOn: () => false } : run),
  cpu,
};

/** Returns the exit code. */
async function search(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: { oracle: { type: "string" }, case: { type: "string" }, trace: { type: "boolean" } },
    allowPositionals: true,
  });
  const [seconds = 60, seed = Date.now() % 2 ** 31] = positionals.map(Number);
  if (values.oracle === undefined)
    return Math.min(1, await searchBoundaries({ seconds, seed, traces: values.trace === true }));
  const oracle = ORACLES[values.oracle];
  if (!oracle || Number.isNaN(seconds + seed)) {
    console.error(USAGE);
    return 2;
  }
  const endMs = Date.now() + 1_000 * seconds;
  const report = await oracle({ seed, goesOn: () => Date.now() < endMs, say: console.log }, values.case);
  report.sayReached();
  console.log(`${values.oracle}, ${values.case ? "one case" : `seed ${seed}`}: ${report.findings.length} findings`);
  return Math.min(1, report.findings.length);
}

void search().then((code) => {
  process.exitCode = code;
});
