/**
 * `npm run fuzz -- SECONDS [SEED] [--oracle NAME] [--case ID] [--trace]` (docs/internals/testing.md, "Run the fuzzer").
 * Without an oracle, it tries one seed after the other, and with 0 seconds only the first.
 */
import { execSync, spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { bundled, NODE_OPTIONS } from "../simulation/bundled.ts";
import { type Arguments, conclude, readArguments } from "./command-line.ts";
import { Report, replayCommand } from "./oracles/report.ts";

async function runBundled(): Promise<void> {
  const { script, remove } = await bundled(new URL("search.ts", import.meta.url));
  const { status } = spawnSync(process.execPath, [...NODE_OPTIONS, fileURLToPath(script), ...process.argv.slice(2)], {
    stdio: "inherit",
  });
  remove();
  process.exitCode = status ?? 1;
}

/** This oracle starts the compiled package, so its own speed does not matter. */
async function runOnRealReplicas(args: Arguments): Promise<void> {
  execSync("node build/is-built.mjs --current || npm run -s build", { stdio: "inherit" });
  const { runSustained } = await import("./sustained/oracle.ts");
  const { seconds, seed } = args.id ? { seconds: 0, seed: Number(args.id) } : args;
  const { findings, reached } = await runSustained({ seconds, seed, trace: args.traces ? console.log : undefined });
  const report = new Report(console.log);
  for (const { text, seed: id } of findings) report.found(text, replayCommand("sustained", `${id}`));
  for (const [name, count] of reached) report.reached.set(`reached: ${name}`, count);
  conclude(report, args);
}

const args = readArguments();
await (args.oracle === "sustained" ? runOnRealReplicas(args) : runBundled());
