/** Runs seeds in a process of its own, for command.ts. */
import { serveTasks } from "../pool.ts";
import type { Outcome } from "./run.ts";
import { runSeed } from "./seed.ts";

serveTasks<number, Outcome>((seed) => runSeed(seed));
process.on("disconnect", () => process.exit(0));
