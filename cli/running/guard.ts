/**
 * A watchdog process that terminates the COMMAND of `kv lock` if `kv` is killed, or is suspended until the lock may be
 * lost. Its stdin has one line of JSON for each `Order`, and closes when `kv` exits.
 */
import { createInterface } from "node:readline";
import { endTree, type Tree } from "./process-tree.ts";

export interface Order {
  readonly tree: Tree;
  /** The process tree is terminated unless another message arrives within this time. */
  readonly withinMs: number;
}

let newest: Tree | null = null;
let timer: NodeJS.Timeout | undefined;
let ending = false;

function end(): void {
  if (ending) return;
  ending = true;
  void Promise.resolve(newest && endTree(newest)).then(() => process.exit());
}

// A service manager signals all of a service's processes, and the guard must survive that.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP", "SIGUSR1"] as const) process.on(signal, () => undefined);
createInterface({ input: process.stdin })
  .on("line", (line) => {
    const { tree, withinMs } = JSON.parse(line) as Order;
    newest = tree;
    clearTimeout(timer);
    timer = setTimeout(end, withinMs);
  })
  .on("close", end);
