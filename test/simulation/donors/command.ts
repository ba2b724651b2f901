/** `npm run sim -- --donors`: searches for lies and conditions that falsify or prevent a recovery or a backup. */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { runPool } from "../pool.ts";
import type { Outcome } from "./run.ts";
import { isKind, KINDS, runSeed, type Task } from "./seed.ts";

const USAGE = `npm run sim -- --donors [options]
  --seeds N     how many seeds (default 1000)
  --from S      the first of them (default: a fresh one, printed)
  --only KIND   one of the runs of each seed: ${KINDS.join(", ")}
  --workers W   processes (default: one per core)
  --keep-going  do not stop at a failure
  --trace       what happens, line by line`;

const OPTIONS = {
  seeds: { type: "string", default: "1000" },
  from: { type: "string", default: `${Math.floor(Math.random() * 1e9)}` },
  only: { type: "string" },
  workers: { type: "string", default: `${availableParallelism()}` },
  "keep-going": { type: "boolean", default: false },
  trace: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

export async function runDonors(args: readonly string[]): Promise<number> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const [count, from, processes] = [Number(values.seeds), Number(values.from), Number(values.workers)];
  const kinds = values.only === undefined ? KINDS : [values.only].filter(isKind);
  if (values.help || kinds.length === 0 || ![count, from, processes].every(Number.isSafeInteger)) {
    console.log(USAGE);
    return values.help ? 0 : 2;
  }
  const tasks = Array.from({ length: count }, (_, at) => ({ seed: from + at, kinds }));
  const reached = new Map<string, number>();
  const totals = { runs: 0, failed: 0, exit: 0 };
  const done = ({ seed }: Task, { failure, story }: Outcome): void => {
    totals.runs++;
    for (const event of story) reached.set(event, (reached.get(event) ?? 0) + 1);
    if (!failure) return;
    totals.failed++;
    totals.exit = Math.max(totals.exit, failure.exit);
    const replay = `npm run sim -- --donors --from ${seed} --seeds 1${values.only ? ` --only ${values.only}` : ""}`;
    console.log(`FAILED ${failure.text}\n  ${story.join("; ")}\n  replay: ${replay}`);
  };
  console.log(`seeds ${from} to ${from + count - 1}`);
  if (values.trace) for (const task of tasks) done(task, await runSeed(task, console.log));
  else {
    const { bundled, NODE_OPTIONS } = await import("../bundled.ts");
    const worker = await bundled(new URL("./worker.ts", import.meta.url));
    await runPool<Task, Outcome>({
      script: worker.script,
      execArgv: NODE_OPTIONS,
      processes,
      take: () => (totals.failed > 0 && !values["keep-going"] ? null : (tasks.shift() ?? null)),
      done,
      // This is also how entries that make an executor hang are found.
      died: (task, text) => done(task, { failure: { exit: 127, text }, story: [] }),
    }).finally(worker.remove);
  }
  for (const [event, runs] of [...reached].sort()) console.log(`${String(runs).padStart(6)}  ${event}`);
  console.log(`${totals.runs} runs, ${totals.failed} failed`);
  return totals.exit;
}
