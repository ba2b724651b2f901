/** Judges plans in a process of its own, for command.ts. */
import { serveTasks } from "../pool.ts";
import { judge, type Verdict } from "./judge.ts";
import type { Plan } from "./plan.ts";

serveTasks<Plan, Verdict>((plan) => judge(plan));
process.on("disconnect", () => process.exit(0));
