/** `npm run sim -- --progress`: judges random plans, and then mutations of the most harmful ones. */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import type { Mode } from "../../../protocol/ordering/view.ts";
import { runPool } from "../pool.ts";
import { CALL_KINDS } from "./bounds.ts";
import { judge, type Verdict, type Waits } from "./judge.ts";
import { drawPlan, type Plan } from "./plan.ts";
import { formatPlan, parsePlan } from "./plan-text.ts";
import { Population } from "./population.ts";
import { shrink } from "./shrink.ts";

const USAGE = `npm run sim -- --progress [options]
  --seeds N         how many seeds in each mode (default 300)
  --from S          the first of them (default: a fresh one, printed)
  --mode M          only bft or cft
  --mutate N        afterwards, mutate the most harmful plans for N seconds
  --workers W       processes (default: one per core)
  --deadlines-only  in every plan with a fault, only the deadlines cause a leader change
  --keep-going      do not stop at a failure
  --plan JSON       one plan alone, as a failure prints it
  --shrink          removes from a failing plan what the failure does not need
  --trace           what happens in it, line by line`;

const OPTIONS = {
  seeds: { type: "string", default: "300" },
  from: { type: "string" },
  mode: { type: "string" },
  mutate: { type: "string", default: "0" },
  workers: { type: "string" },
  "keep-going": { type: "boolean", default: false },
  "deadlines-only": { type: "boolean", default: false },
  shrink: { type: "boolean", default: false },
  plan: { type: "string" },
  trace: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

const SEED_MAX = 1_000_000_000;
const PROGRESS_MS = 60_000;
/** A flood by two faulty members takes minutes of real time. */
const SILENCE_MS = 900_000;

class Results {
  exit = 0;
  runs = 0;
  #failures = 0;
  /** Of the runs that passed with one faulty member. */
  readonly #waitsUs: Waits = {};
  #longest: { readonly us: number; readonly plan: Plan } | null = null;

  add(plan: Plan, { failure, longestUs, waitsUs }: Pick<Verdict, "failure" | "longestUs" | "waitsUs">): void {
    this.runs++;
    if (failure) {
      this.#failures++;
      this.exit = Math.max(this.exit, failure.exit);
      console.log(`FAILED ${failure.text}\n  replay: npm run sim -- --progress --plan '${formatPlan(plan)}'`);
    } else if (plan.type === "faulty" && plan.faulty.length === 1) {
      for (const kind of CALL_KINDS) this.#waitsUs[kind] = Math.max(this.#waitsUs[kind] ?? 0, waitsUs[kind] ?? 0);
      if (longestUs > (this.#longest?.us ?? 0)) this.#longest = { us: longestUs, plan };
    }
  }

  get line(): string {
    const waits = CALL_KINDS.map((kind) => `${kind} ${((this.#waitsUs[kind] ?? 0) / 1e6).toFixed(1)}`).join(", ");
    return `${this.runs} runs, ${this.#failures} failed; longest waits with one faulty member, in seconds: ${waits}`;
  }

  get worst(): string {
    return this.#longest ? formatPlan(this.#longest.plan) : "none";
  }
}

async function replay(plan: Plan, trace: boolean): Promise<number> {
  const verdict = await judge(plan, trace ? (line) => void process.stdout.write(`${line}\n`) : undefined);
  console.log(JSON.stringify(verdict));
  return verdict.failure?.exit ?? 0;
}

export async function runProgress(args: readonly string[]): Promise<number> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const modes = (["bft", "cft"] as const).filter((mode) => (values.mode ?? mode) === mode);
  const [seeds, mutateS] = [Number(values.seeds), Number(values.mutate)];
  const from = Number(values.from ?? Math.floor(Math.random() * SEED_MAX));
  const processes = Number(values.workers ?? availableParallelism());
  if (values.help || modes.length === 0 || ![seeds, mutateS, from, processes].every(Number.isSafeInteger)) {
    console.log(USAGE);
    return values.help ? 0 : 2;
  }
  const forced = (plan: Plan): Plan =>
    values["deadlines-only"] && plan.type === "faulty" ? { ...plan, deadlinesOnly: true } : plan;
  if (values.plan !== undefined) {
    const given = forced(parsePlan(values.plan));
    const plan = values.shrink && given.type === "faulty" ? await shrink(given) : given;
    if (values.shrink) console.log(formatPlan(plan));
    return replay(plan, values.trace);
  }

  const { bundled, NODE_OPTIONS } = await import("../bundled.ts");
  const worker = await bundled(new URL("./worker.ts", import.meta.url));
  const [results, population] = [new Results(), new Population(from)];
  const search = (next: () => Plan | null): Promise<void> =>
    runPool<Plan, Verdict>({
      script: worker.script,
      execArgv: NODE_OPTIONS,
      processes,
      silenceMs: SILENCE_MS,
      take() {
        const plan = results.exit > 0 && !values["keep-going"] ? null : next();
        return plan && forced(plan);
      },
      done(plan, verdict) {
        results.add(plan, verdict);
        if (!verdict.failure) population.add(plan, verdict.harm);
      },
      died: (plan, text) => results.add(plan, { failure: { exit: 127, text }, longestUs: 0, waitsUs: {} }),
    });
  console.log(`seeds ${from} to ${from + seeds - 1} in ${modes.join(" and ")}, in ${processes} processes`);
  const progress = setInterval(() => console.log(results.line), PROGRESS_MS);
  try {
    let drawn = 0;
    await search(() => {
      const [seed, mode] = [from + Math.floor(drawn / modes.length), modes[drawn++ % modes.length] as Mode];
      return seed < from + seeds ? drawPlan(seed, mode) : null;
    });
    if (mutateS > 0) console.log(`${results.line}; mutating for ${mutateS} s`);
    const untilMs = performance.now() + mutateS * 1_000;
    await search(() => (performance.now() < untilMs ? population.mutant() : null));
  } finally {
    clearInterval(progress);
    worker.remove();
  }
  console.log(`${results.line}\n  the longest: ${results.worst}`);
  return results.exit;
}
