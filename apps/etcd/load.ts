/** Loads the API server with its large packages. In the compiled package it is a script of its own. */
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

/** The compiled `kv` must use `require`, because it runs without a module loader (build/start-program.ts). */
export async function loadEtcd(): Promise<typeof import("./api-server.ts")> {
  const isSource = import.meta.url.endsWith(".ts");
  const path = new URL(isSource ? "./api-server.ts" : "./api-server.cjs", import.meta.url);
  return isSource ? await import(path.href) : createRequire(import.meta.url)(fileURLToPath(path));
}
