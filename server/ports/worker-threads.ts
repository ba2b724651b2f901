/** What all worker threads of a replica have in common. build/bundle.ts must list the program of each thread. */
import type { Worker } from "node:worker_threads";
import { InvariantViolation } from "../../protocol/base/errors.ts";

/**
 * The URL of the `worker` program next to the given module: `worker.js` when compiled. From source, each thread must
 * load tsx itself.
 */
export function workerProgram(moduleUrl: string): URL {
  if (!moduleUrl.endsWith(".ts")) return new URL("./worker.js", moduleUrl);
  const source = new URL("./worker.ts", moduleUrl);
  const program = `import { register } from ${JSON.stringify(import.meta.resolve("tsx/esm/api"))};
    register();
    await import(${JSON.stringify(source.href)});`;
  return new URL(`data:text/javascript,${encodeURIComponent(program)}`);
}

/** Reports any failure or exit of the thread, so the caller must ignore an exit that it requested. */
export function watchWorker(worker: Worker, name: string, failed: (error: Error) => void): void {
  const report = (why: string, cause?: unknown): void => failed(new InvariantViolation(`${name} ${why}`, { cause }));
  worker.on("error", (error: Error) => report(`died: ${error.message}`, error));
  worker.on("messageerror", (error) => report(`sent a message that cannot be read: ${error.message}`, error));
  worker.on("exit", (code) => report(`exited with code ${code}`));
}
