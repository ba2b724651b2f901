/** Finds the programs of worker threads. build/bundle.ts must list each of them. */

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
