/** `npm run sim -- --locks`: searches for two holders of a lock, and for waiters that never wake. */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { runPool } from "../pool.ts";
import { type Outcome, runLocks } from "./run.ts";

const USAGE = `npm run sim -- --locks [options]
  --seeds N     how many seeds (default 1000)
  --from S      the first of them (default: a fresh one, printed)
  --workers W   processes (default: one per core)
  --keep-going  do not stop at a failure
  --trace       every call and every change of a key, line by line`;

const OPTIONS = {
  seeds: { type: "string", default: "1000" },
  from: { type: "string", default: `${Math.floor(Math.random() * 1e9)}` },
  workers: { type: "string", default: `${availableParallelism()}` },
  "keep-going": { type: "boolean", default: false },
  trace: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

export async function runLockSearch(args: readonly string[]): Promise<number> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const [count, from, processes] = [Number(values.seeds), Number(values.from), Number(values.workers)];
  if (values.help || ![count, from, processes].every(Number.isSafeInteger)) {
    console.log(USAGE);
    return values.help ? 0 : 2;
  }
  const seeds = Array.from({ length: count }, (_, at) => from + at);
  const runsWith = new Map<string, number>();
  const totals = { runs: 0, failed: 0, exit: 0 };
  const done = (seed: number, { failures, reached }: Outcome): void => {
    const faults = Object.entries(failures);
    totals.runs++;
    for (const event of [...reached, ...faults.map(([kind]) => `FAILED: ${kind}`)])
      runsWith.set(event, (runsWith.get(event) ?? 0) + 1);
    if (faults.length === 0) return;
    totals.failed++;
    for (const [kind, { exit, text }] of faults) {
      totals.exit = Math.max(totals.exit, exit);
      console.log(`FAILED ${kind}: ${text}`);
    }
    console.log(`  replay: npm run sim -- --locks --from ${seed} --seeds 1 --trace`);
  };
  console.log(`seeds ${from} to ${from + count - 1}`);
  if (values.trace) for (const seed of seeds) done(seed, await runLocks(seed, console.log));
  else {
    const { bundled, NODE_OPTIONS } = await import("../bundled.ts");
    const worker = await bundled(new URL("./worker.ts", import.meta.url));
    await runPool<number, Outcome>({
      script: worker.script,
      execArgv: NODE_OPTIONS,
      processes,
      take: () => (totals.failed > 0 && !values["keep-going"] ? null : (seeds.shift() ?? null)),
      done,
      died: (seed, text) => done(seed, { failures: { "the process dies": { exit: 127, text } }, reached: [] }),
    }).finally(worker.remove);
  }
  for (const [event, runs] of [...runsWith].sort()) console.log(`${String(runs).padStart(6)}  ${event}`);
  console.log(`${totals.runs} runs, ${totals.failed} failed`);
  return totals.exit;
}
