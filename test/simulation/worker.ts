/** Runs seeds in a process of its own for `main.ts`: one in, one report out. */
import { planted } from "./planted.ts";
import { serveTasks } from "./pool.ts";
import { type Report, runSeed } from "./run.ts";

serveTasks<{ seed: number; distant: boolean; rules: boolean; recovery: boolean }, Report>((task) =>
  runSeed({ ...task, observers: () => planted(process.env.QUORATE_SIM_PLANT) }),
);
process.on("disconnect", () => process.exit(0));
