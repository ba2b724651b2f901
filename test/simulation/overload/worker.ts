/** Runs cells in a process of its own, for command.ts. */
import { serveTasks } from "../pool.ts";
import { CellRun, type Figures, type Task } from "./run.ts";

serveTasks<Task, Figures>((task) => new CellRun(task).measure());
process.on("disconnect", () => process.exit(0));
