/** Measures what this process holds, without its garbage. */
import { GcTrigger } from "../../platform/gc-trigger.ts";

const garbage = new GcTrigger();

export function heapUsed(): number {
  garbage.collect();
  return process.memoryUsage().heapUsed;
}
