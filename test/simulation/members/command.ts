/** `npm run sim -- --members`: searches for accepted changes of members that stop the cluster. */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { runPool } from "../pool.ts";
import { MembersRun, type Outcome, type Task } from "./run.ts";

const USAGE = `npm run sim -- --members [options]
  --seeds N     how many seeds in each mode (default 300)
  --from S      the first of them (default: a fresh one, printed)
  --mode M      only bft or cft
  --workers W   processes (default: one per core)
  --keep-going  do not stop at a failure
  --trace       what happens, line by line`;

const OPTIONS = {
  seeds: { type: "string", default: "300" },
  from: { type: "string", default: `${Math.floor(Math.random() * 1e9)}` },
  mode: { type: "string" },
  workers: { type: "string", default: `${availableParallelism()}` },
  "keep-going": { type: "boolean", default: false },
  trace: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

export async function runMembers(args: readonly string[]): Promise<number> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const modes = (["bft", "cft"] as const).filter((mode) => (values.mode ?? mode) === mode);
  const [seeds, from, processes] = [Number(values.seeds), Number(values.from), Number(values.workers)];
  if (values.help || modes.length === 0 || ![seeds, from, processes].every(Number.isSafeInteger)) {
    console.log(USAGE);
    return values.help ? 0 : 2;
  }
  const tasks = Array.from({ length: seeds }, (_, at) => modes.map((mode): Task => ({ seed: from + at, mode }))).flat();
  const totals = { runs: 0, failed: 0, made: 0, paused: 0, refused: 0 };
  let exit = 0;
  const done = ({ seed, mode }: Task, { failure, story = [], counts }: Partial<Outcome>): void => {
    totals.runs++;
    for (const kind of ["made", "paused", "refused"] as const) totals[kind] += counts?.[kind] ?? 0;
    if (!failure) return;
    totals.failed++;
    exit = Math.max(exit, failure.exit);
    const replay = `npm run sim -- --members --mode ${mode} --from ${seed} --seeds 1`;
    console.log(`FAILED ${failure.text}\n  ${story.join("; ")}\n  replay: ${replay}`);
  };
  console.log(`seeds ${from} to ${from + seeds - 1} in ${modes.join(" and ")}`);
  if (values.trace) for (const task of tasks) done(task, await new MembersRun(task, console.log).judge());
  else {
    const { bundled, NODE_OPTIONS } = await import("../bundled.ts");
    const worker = await bundled(new URL("./worker.ts", import.meta.url));
    await runPool<Task, Outcome>({
      script: worker.script,
      execArgv: NODE_OPTIONS,
      processes,
      take: () => (exit > 0 && !values["keep-going"] ? null : (tasks.shift() ?? null)),
      done,
      died: (task, text) => done(task, { failure: { exit: 127, text } }),
    }).finally(worker.remove);
  }
  const { runs, failed, made, paused, refused } = totals;
  console.log(
    `${runs} runs, ${failed} failed; ${made} changes without a warning, ${paused} with one, ${refused} refused`,
  );
  return exit;
}
