/** What all worker threads of a replica have in common. build/bundle.ts must list the program of each thread. */
import type { Worker } from "node:worker_threads";
import { InvariantViolation } from "../../protocol/base/errors.ts";

/**
 * Returns the program `worker` in the folder of the module with this URL. In the compiled package it is `worker.js`. The TypeScript source
 * needs tsx, and each thread must load tsx itself.
 */
export function workerProgram(moduleUrl: string): URL {
  if (!moduleUrl.endsWith(".ts")) return new URL("./worker.js", moduleUrl);
  const source = new URL("./worker.ts", moduleUrl);
  const program = `import { register } from ${JSON.stringify(import.meta.resolve("tsx/esm/api"))};
    register();
    await import(${JSON.stringify(source.href)});`;
  return new URL(`data:text/javascript,${encodeURIComponent(program)}`);
}

/** Calls `failed` when the thread fails or ends. The caller must ignore an end that it has asked for. `name` begins the error message. */
export function watchWorker(worker: Worker, name: string, failed: (error: Error) => void): void {
  const report = (why: string, cause?: unknown): void => failed(new InvariantViolation(`${name} ${why}`, { cause }));
  worker.on("error", (error) => report(`died: ${error.message}`, error));
  worker.on("messageerror", (error) => report(`sent a message that cannot be read: ${error.message}`, error));
  worker.on("exit", (code) => report(`ended with code ${code}`));
}
