// Tier: system
/** Routine events on a server (docs/operating/deploy.md). */
import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { loadServerConfig, Replica } from "../../../server/index.ts";
import { kvService } from "../../../server/service/kv-service.ts";
import { TestCluster } from "../../support/cluster.ts";

/** A pipe that is full and never read. */
function stuckPipe(path: string): number {
  execFileSync("mkfifo", [path]);
  const pipe = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  onTestFinished(() => closeSync(pipe));
  for (const bytes of [4_096, 1]) {
    try {
      for (;;) writeSync(pipe, Buffer.alloc(bytes, "\n"));
    } catch (error) {
      expect(error).toMatchObject({ code: "EAGAIN" });
    }
  }
  return pipe;
}

test("a replica keeps serving with a blocked stderr pipe, and survives SIGHUP, SIGUSR1 and SIGUSR2", async () => {
  const cluster = await TestCluster.create({ replicas: 1 });
  const server = await cluster.startOne(0, {
    args: ["--log-level", "debug"],
    stderr: stuckPipe(join(cluster.folder, "log")),
  });
  const kv = await cluster.connect();
  for (const signal of ["SIGHUP", "SIGUSR1", "SIGUSR2"] as const) {
    server.signal(signal);
    await kv.put("after", signal);
  }
  expect(server.ended).toBe(false);
  expect(await server.kill("SIGTERM")).toEqual({ code: 0, signal: null });
});

test("replicas refuse to start, with STORAGE_UNFOUNDED, if none of them has a data directory at the first start", async () => {
  const cluster = await TestCluster.create();
  const ended = cluster.ids.map(async (id) => {
    rmSync(join(cluster.home(id), "data"), { recursive: true });
    const config = loadServerConfig(join(cluster.home(id), "node.yaml"), { env: {} });
    const quiet = () => undefined;
    const replica = await Replica.start({
      config,
      service: kvService,
      logger: { info: quiet, warn: quiet, error: quiet },
    });
    await replica.stop();
  });
  for (const start of await Promise.allSettled(ended)) {
    expect(start).toMatchObject({ status: "rejected", reason: { code: "STORAGE_UNFOUNDED" } });
  }
});
