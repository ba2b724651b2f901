/** Runs seeds in a process of its own, for command.ts. */
import { serveTasks } from "../pool.ts";
import { type Outcome, runLocks } from "./run.ts";

serveTasks<number, Outcome>((seed) => runLocks(seed));
process.on("disconnect", () => process.exit(0));
