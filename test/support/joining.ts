/** Members that change through the command line, as people do it. */
import { join } from "node:path";
import { expect } from "vitest";
import type { TestCluster } from "./cluster.ts";
import { freeBasePort } from "./ports.ts";
import type { Program } from "./programs.ts";

/** Prepares and starts a replica that is no member yet; its folder. */
export async function prepared(cluster: TestCluster, id: number): Promise<{ folder: string; program: Program }> {
  const folder = join(cluster.folder, `joining-${id}`);
  const basePort = await freeBasePort(1);
  const init = ["init", "--join", "--dir", folder, "--id", `${id}`, "--base-port", `${basePort}`];
  expect(await cluster.kv(init)).toMatchObject({ code: 0 });
  return { folder, program: await cluster.startOne(id, { home: folder }) };
}

/** Changes the membership with `kv view`. */
export async function change(cluster: TestCluster, args: readonly string[]): Promise<void> {
  const done = await cluster.kv(["view", ...args, "--yes", "--timeout", "30s"], { timeoutMs: 90_000 });
  expect(done, done.stderr).toMatchObject({ code: 0 });
}
