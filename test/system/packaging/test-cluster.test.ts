// Tier: system
/** `quorate/testing`, and an application that starts before its cluster, with its files in variables. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import type * as Testing from "../../../cli/testing.ts";
import { connect, newIdentity, optionsFromEnvironment } from "../../../client/index.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { compiled, run } from "../../support/programs.ts";

const KV = compiled("cli/main");
const BUILT = new URL("testing.js", KV).href;
const PATIENT = { timeoutMs: 60_000 };

async function start(options?: Testing.TestClusterOptions): Promise<Testing.TestCluster> {
  const cluster = await ((await import(BUILT)) as typeof Testing).startTestCluster(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

test("parallel clusters are separate, keep their data over restarts, and release everything", async () => {
  const [one, other] = await Promise.all([start(), start({ replicas: 1 })]);
  const kv = await one.connect(PATIENT);
  await kv.put("color", "red");
  expect(await (await other.connect(PATIENT)).get("color")).toBeNull();
  await Promise.all([0, 1, 2, 3].map((id) => one.stopReplica(id)));
  await expect(one.connect({ timeoutMs: 50 })).rejects.toMatchObject({ code: "QUORUM_UNAVAILABLE" });
  for (const id of [1, 1, 2, 3]) await one.startReplica(id);
  expect((await kv.get("color"))?.value).toBe("red");
  await one.stop();
  expect(existsSync(one.directory)).toBe(false);
  for (const call of [() => kv.get("color"), () => one.connect(), () => one.startReplica(0)])
    await expect(call()).rejects.toMatchObject({ code: "CLOSED" });
});

test("stop() ends a connect() that waits for the cluster", async () => {
  const cluster = await start({ replicas: 1 });
  await cluster.stopReplica(0);
  const waiting = cluster.connect({ connectTimeoutMs: Number.POSITIVE_INFINITY }).catch((error: unknown) => error);
  await cluster.stop();
  expect(await waiting).toMatchObject({ code: "CLOSED" });
});

test("refuses an invalid number of replicas", async () => {
  await expect(start({ replicas: 1.5 })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
});

test.each([
  ["forgets to stop it", ""],
  ["is killed", 'process.kill(process.pid, "SIGKILL")'],
])("a cluster leaves nothing behind if the test %s", async (_, ending) => {
  const TMPDIR = temporaryFolder();
  const code = `import("${BUILT}").then((t) => t.startTestCluster({ replicas: 1 })).then((c) => { fs.writeSync(1, c.directory); ${ending} })`;
  const child = spawn(process.execPath, ["-e", code], { env: { TMPDIR } });
  onTestFinished(() => void child.kill());
  // The cluster's process shares stderr, so "close" also waits for its exit.
  const [out] = await Promise.all([child.stdout.toArray(), child.stderr.toArray(), once(child, "close")]);
  expect(out.join("")).toContain(TMPDIR);
  expect(readdirSync(TMPDIR)).toEqual([]);
});

test("the SDK and kv wait for a cluster that they know only from variables, which kv lock and kv watch pass on", async () => {
  const cluster = await start({ replicas: 1 });
  const env = {
    KV_CLUSTER_DATA: readFileSync(cluster.clusterFile, "utf8"),
    KV_IDENTITY_DATA: readFileSync(cluster.env.KV_IDENTITY, "base64"),
  };
  const cwd = temporaryFolder();
  const kv = (...args: string[]) => run(KV, args, { cwd, env });
  await cluster.stopReplica(0);
  const connecting = connect({
    ...optionsFromEnvironment(env),
    timeoutMs: 1,
    connectTimeoutMs: Number.POSITIVE_INFINITY,
  });
  const waiting = kv("status", "--wait", "1m");
  expect(await kv("status", "--wait", "500ms")).toMatchObject({
    code: 3,
    stderr: expect.stringContaining("no quorum"),
  });
  await cluster.startReplica(0);
  const client = await connecting;
  onTestFinished(() => client.close());
  expect(await waiting).toMatchObject({ code: 0 });
  const locked = await kv("lock", "job", "--", process.execPath, fileURLToPath(KV), "put", "color", "red");
  expect(locked).toMatchObject({ code: 0, stderr: "" });
  expect((await client.get("color", PATIENT))?.value).toBe("red");
  // The command gets KV_VERSION=2, which must not be taken for the flag --version.
  await client.put("color", "blue", PATIENT);
  const get = [process.execPath, fileURLToPath(KV), "get", "color"];
  const watched = await kv("watch", "color", "--initial", "--count", "0", "--", ...get);
  expect(watched).toMatchObject({ code: 0, stdout: "blue\n", stderr: "" });
  expect(readdirSync(cwd)).toEqual([]);
});

test("a test cluster gives a new key no rights unless it is open", async () => {
  const [listed, open] = await Promise.all([start({ replicas: 1 }), start({ replicas: 1, clients: "open" })]);
  const put = async (cluster: typeof listed) => (await cluster.connect({ identity: newIdentity() })).put("a", "1");
  await expect(put(listed)).rejects.toMatchObject({ code: "REFUSED" });
  await put(open);
});
