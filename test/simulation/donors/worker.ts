/** Runs seeds in a process of its own, for command.ts. */
import { serveTasks } from "../pool.ts";
import { DonorsRun, type Outcome } from "./run.ts";

serveTasks<number, Outcome>((seed) => new DonorsRun(seed).judge());
process.on("disconnect", () => process.exit(0));
