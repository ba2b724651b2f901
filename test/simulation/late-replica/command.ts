/** `npm run sim -- --late-replica`: searches for an order of messages that a slow replica gets wrong. */
import { parseArgs } from "node:util";
import { ORDERS, runLateReplica } from "./run.ts";

const USAGE = `npm run sim -- --late-replica [options]
  --seeds N   how many recordings in each mode, each replayed in ${ORDERS} orders (default 300)
  --from S    the first of them (default: a fresh one, printed)
  --mode M    only bft or cft`;

const OPTIONS = {
  seeds: { type: "string", default: "300" },
  from: { type: "string", default: `${Math.floor(Math.random() * 1e9)}` },
  mode: { type: "string" },
  help: { type: "boolean", default: false },
} as const;

export async function runLateReplicas(args: readonly string[]): Promise<number> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const modes = (["bft", "cft"] as const).filter((mode) => (values.mode ?? mode) === mode);
  const [seeds, from] = [Number(values.seeds), Number(values.from)];
  if (values.help || modes.length === 0 || ![seeds, from].every(Number.isSafeInteger)) {
    console.log(USAGE);
    return values.help ? 0 : 2;
  }
  console.log(`seeds ${from} to ${from + seeds - 1} in ${modes.join(" and ")}`);
  let total = 0;
  for (let seed = from; seed < from + seeds; seed++) {
    for (const mode of modes) {
      const { decisions, failure } = runLateReplica({ seed, mode });
      total += decisions;
      if (failure === null) continue;
      console.log(`FAILED ${failure}\n  replay: npm run sim -- --late-replica --mode ${mode} --from ${seed} --seeds 1`);
      return 129;
    }
  }
  console.log(`${seeds * modes.length * ORDERS} orders with ${total} decisions, 0 failed`);
  return 0;
}
