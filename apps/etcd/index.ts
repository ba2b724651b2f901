/** The etcd gateway. Its server has large dependencies, so it is a separate script that is loaded on demand. */
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

export type { MoveLeader } from "./administration.ts";
export type { ApiServerOptions } from "./api-server.ts";
export type { EtcdClient, EtcdClientOptions, EtcdEntry } from "./client.ts";
export { type EtcdError, status } from "./errors.ts";
export { type Bounds, below } from "./key-range.ts";
export type { ReplicaReport } from "./reports.ts";

/** The compiled `kv` must use `require`, because it runs without a module loader (build/start-program.ts). */
export async function loadEtcd(): Promise<typeof import("./api-server.ts")> {
  const isSource = import.meta.url.endsWith(".ts");
  const path = new URL(isSource ? "./api-server.ts" : "./api-server.cjs", import.meta.url);
  return isSource ? await import(path.href) : createRequire(import.meta.url)(fileURLToPath(path));
}
