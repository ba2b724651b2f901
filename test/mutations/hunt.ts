/**
 * Hunts in its own tree with seed after seed of one suite, until a check fails. Each order needs a new process, because
 * it changes the modules.
 */
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { InvariantViolation } from "../../protocol/base/errors.ts";
import { Stall, Violation } from "../simulation/contract.ts";
import { type Finding, isChecked, type Order, type Report } from "./finding.ts";
import type { Suite } from "./mutation.ts";

/** Throws when this seed fails. */
type Run = (seed: number) => void | Promise<void>;

/** Loaded only when asked for: the world is large. */
const SUITES: Readonly<Record<Exclude<Suite, "unit">, () => Promise<Run>>> = {
  async core() {
    const { runCoreSchedule } = await import("../simulation/core-schedules.ts");
    return (seed) => void runCoreSchedule(seed);
  },
  async targeted() {
    const { runTargeted } = await import("../simulation/targeted/all.ts");
    return runTargeted;
  },
  async scenario() {
    const { transcriptOf } = await import("../scenario/transcript.ts");
    const directory = join(import.meta.dirname, "../scenario");
    const files = readdirSync(directory)
      .filter((file) => file.endsWith(".txt"))
      .sort();
    // The number of a scenario is its seed.
    return (seed) => {
      const file = files[seed - 1];
      if (file === undefined) return;
      const recorded = readFileSync(join(directory, file), "utf8");
      const before = recorded.split("\n");
      const now = transcriptOf(recorded).split("\n");
      const other = before.findIndex((line, at) => line !== now[at]);
      if (other >= 0) throw new Violation("scenario", `${file}: ${now[other]?.trim()}`);
    };
  },
  async world() {
    const { runSeed } = await import("../simulation/run.ts");
    return async (seed) => {
      const { failure } = await runSeed({ seed });
      if (failure?.exit === 129) throw new Violation("world", failure.message);
      if (failure?.exit === 128) throw new Stall(failure.message);
      if (failure) throw new Error(failure.message);
    };
  },
};

function howOf(error: unknown): Finding["how"] {
  if (error instanceof Violation) return "Violation";
  if (error instanceof Stall) return "Stall";
  // A world reports what its replicas threw by name only.
  return error instanceof InvariantViolation || String(error).includes("InvariantViolation") ? "assertion" : "crash";
}

function say(report: Report): Promise<unknown> {
  return new Promise((resolve) => process.send?.(report, resolve));
}

const [{ suite, places }] = (await once(process, "message")) as [Order];
if (suite === "unit") throw new Error("tests have no seeds");
const run = await SUITES[suite]();
for (const seed of places.filter((place) => typeof place === "number")) {
  await say({ at: seed });
  try {
    await run(seed);
  } catch (error) {
    const found = { place: seed, how: howOf(error), message: error instanceof Error ? error.message : String(error) };
    await say({ found });
    if (isChecked(found)) break;
  }
}
await say("done");
// A run that failed may leave timers behind.
process.exit(0);
