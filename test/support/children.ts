/** The child processes that tests and benchmarks have started and that are still running. */
import type { ChildProcess } from "node:child_process";

export const running = new Set<ChildProcess>();

export function killChildren(): void {
  for (const child of running) child.kill("SIGKILL");
}

process.on("exit", killChildren);
