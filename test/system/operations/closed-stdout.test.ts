// Tier: system
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, Program } from "../../support/programs.ts";

const shared = TestCluster.shared({ replicas: 1, settings: { mirrored: ["a/"] } });

function startWithoutReader(cluster: TestCluster, ...args: string[]): Program {
  const program = new Program(compiled("cli/main"), ["--cluster", cluster.clusterPath, "--timeout", "60s", ...args]);
  onTestFinished(async () => void (await program.kill("SIGKILL")));
  program.closeStdout();
  return program;
}

test.for([["etcd"], ["mirror", "--prefix", "a/"]])("kv %s keeps serving with a closed stdout", async (command) => {
  const address = `127.0.0.1:${await freeBasePort(1)}`;
  const service = startWithoutReader(await shared(), ...command, "--listen", address);
  const isHealthy = async () => (await fetch(`http://${address}/health`).catch(() => null))?.ok ?? false;
  await eventually(async () => service.ended || (await isHealthy()));
  expect(await isHealthy(), service.stderr).toBe(true);
});

test("kv audit follow keeps archiving with a closed stdout", async () => {
  const cluster = await shared();
  const archive = join(cluster.folder, "archive");
  const auditor = startWithoutReader(cluster, "audit", "follow", archive, "--every", "50ms");
  const kv = await cluster.connect();
  for (const key of ["audited/1", "audited/2"]) {
    await kv.put(key, "");
    // Only a later batch proves the put, and the auditor would order one after a minute.
    await kv.put("later", "");
    await eventually(async () => auditor.ended || (await cluster.kv(["audit", "log", archive])).stdout.includes(key));
  }
  expect(auditor.ended).toBe(false);
});

test("kv watch exits with 0 when its stdout is closed", async () => {
  const cluster = await shared();
  const { revision } = await (await cluster.connect()).put("watched", "");
  const watch = startWithoutReader(cluster, "watch", "watched", "--from-revision", `${revision}`);
  expect(await watch.exited, watch.stderr).toEqual({ code: 0, signal: null });
});

test("kv restore makes its changes although nobody reads the preview", async () => {
  const cluster = await shared();
  const file = join(cluster.folder, "many.env");
  writeFileSync(file, Array.from({ length: 1_000 }, (_, at) => `${"a".repeat(200)}${at}=1\n`).join(""));
  const restore = startWithoutReader(cluster, "restore", file, "--format", "env", "--prefix", "many/", "--yes");
  expect(await restore.exited, restore.stderr).toEqual({ code: 0, signal: null });
  expect(await (await cluster.connect()).count({ prefix: "many/" })).toBe(1_000);
});

test.for([
  ["cas absent --expect 1 x", 4],
  ["get absent -o json", 1],
] as const)("kv %s keeps its exit code with a closed stdout", async ([line, code]) => {
  const program = startWithoutReader(await shared(), ...line.split(" "));
  expect(await program.exited, program.stderr).toEqual({ code, signal: null });
});
