/** Runs seeds in a process of its own, for command.ts. */
import { serveTasks } from "../pool.ts";
import type { Outcome } from "./run.ts";
import { runSeed, type Task } from "./seed.ts";

serveTasks<Task, Outcome>((task) => runSeed(task));
process.on("disconnect", () => process.exit(0));
