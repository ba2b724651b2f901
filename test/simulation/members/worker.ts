/** Runs seeds in a process of its own, for command.ts. */
import { serveTasks } from "../pool.ts";
import { MembersRun, type Outcome, type Task } from "./run.ts";

serveTasks<Task, Outcome>((task) => new MembersRun(task).judge());
process.on("disconnect", () => process.exit(0));
