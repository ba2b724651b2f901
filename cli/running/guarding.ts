/** Starts the guard of a COMMAND (guard.ts), and keeps extending its deadline. */
import { spawn } from "node:child_process";
import { programCommand, siblingProgram } from "../local/replica-process.ts";
import type { Order } from "./guard.ts";
import type { Tree } from "./process-tree.ts";

const ORDER_MS = 1_000;

export interface Guard {
  tell(): void;
  dismiss(): void;
}

/** `safeMs` returns how much longer the lock is guaranteed to be held. */
export function startGuard(tree: Tree, safeMs: () => number, failed: (error: Error) => void): Guard {
  const [file, ...args] = programCommand(siblingProgram("../running/guard"));
  // Detached, so that job-control signals for `kv` do not reach the guard.
  const env = { ...process.env, NODE_OPTIONS: undefined };
  const guard = spawn(file, args, { env, stdio: ["pipe", "ignore", "ignore"], detached: true, windowsHide: true });
  guard.on("error", failed);
  guard.stdin.on("error", () => undefined);
  const tell = (): void => {
    // The margin lets `kv` terminate COMMAND itself before the guard does.
    const order: Order = { tree, withinMs: Math.max(0, safeMs()) + 2 * ORDER_MS };
    guard.stdin.write(`${JSON.stringify(order)}\n`);
  };
  const timer = setInterval(tell, ORDER_MS);
  tell();
  return {
    tell,
    dismiss() {
      clearInterval(timer);
      guard.kill("SIGKILL");
    },
  };
}
