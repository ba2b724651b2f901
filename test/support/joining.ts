/** Members that change through the command line, as people do it. */
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import type { TestCluster } from "./cluster.ts";
import { freeBasePort } from "./ports.ts";
import { compiled, Program } from "./programs.ts";

/** Prepares and starts a replica that is no member yet; its folder. */
export async function prepared(cluster: TestCluster, id: number): Promise<{ folder: string; program: Program }> {
  const folder = join(cluster.folder, `joining-${id}`);
  const basePort = await freeBasePort(1);
  const init = ["init", "--join", "--dir", folder, "--id", `${id}`, "--base-port", `${basePort}`];
  expect(await cluster.kv(init)).toMatchObject({ code: 0 });
  const env = { QUORATE_STOP_ON_STDIN_END: "1" };
  const program = new Program(compiled("server/main"), ["--config", join(folder, "node.yaml")], { env });
  onTestFinished(async () => {
    await program.kill("SIGKILL");
  });
  await program.line((line) => line.startsWith(`ready replica=${id} `), 30_000);
  return { folder, program };
}

/** Changes the membership with `kv view`. */
export async function change(cluster: TestCluster, args: readonly string[]): Promise<void> {
  const done = await cluster.kv(["view", ...args, "--yes", "--timeout", "30s"], { timeoutMs: 90_000 });
  expect(done, done.stderr).toMatchObject({ code: 0 });
}
