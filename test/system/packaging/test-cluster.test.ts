// Tier: system
/** `quorate/testing`, and an application that starts before its cluster, with its files in variables. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import type * as Testing from "../../../cli/testing.ts";
import { compare, connect, newIdentity, op, optionsFromEnvironment } from "../../../client/index.ts";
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
  // Without `--`, the command still gets its own options.
  expect(await kv("lock", "job", process.execPath, "-e", "process.exit(7)")).toMatchObject({ code: 7, stderr: "" });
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

test("a cluster of parties enforces every kind of rule and quotas, and approves a joint write", async () => {
  const cluster = await start({
    parties: ["dave", "alice", "bob", "carol"],
    rules: [
      { prefix: "names/", kind: "owned", shared: true },
      { prefix: "log/", kind: "append", shared: true },
      { prefix: "flags/", kind: "joint", shared: true },
    ],
    quotas: { "*": 1_000_000, bob: 20_000 },
  });
  const [alice, bob] = await Promise.all([cluster.connectAs("alice", PATIENT), cluster.connectAs("bob", PATIENT)]);
  const refused = (reason: string, call: Promise<unknown>) =>
    expect(call).rejects.toMatchObject({ refusal: { reason } });
  expect(await (await cluster.connect(PATIENT)).whoami()).toMatchObject({ party: "dave", isMain: true });
  for (const key of ["names/shop", "log/1", "alice/own"]) await alice.put(key, "1");
  await alice.put("names/shop", "x".repeat(30_000));
  await refused("taken", bob.put("names/shop", "2"));
  await refused("taken", alice.put("log/1", "2"));
  await refused("missing-right", bob.put("alice/own", "2"));
  await refused("needs-proposal", bob.put("flags/dark", "on"));
  await refused("quota", bob.put("names/large", "x".repeat(30_000)));
  await refused("quota", alice.put("names/large", "x".repeat(1_000_000)));
  await cluster.stopReplica(3);
  const write = (key: string, flagsMax: number) =>
    cluster.approve(
      { type: "write", if: [compare({ prefix: "flags/" }).count("<", flagsMax)], do: [op.put(key, "on")] },
      PATIENT,
    );
  await Promise.all([write("flags/dark", 2), write("flags/beta", 2)]);
  await expect(write("flags/third", 2)).rejects.toMatchObject({ code: "REFUSED" });
  expect(await bob.count({ prefix: "flags/" })).toBe(2);
  // The whole store includes the keys of the rules.
  await bob.transact(async (tx) => tx.put(bob, "bob/keys", `${(await tx.range(bob)).length - (await tx.count(bob))}`));
  expect((await bob.get("bob/keys"))?.value).toBe("0");
  await expect(cluster.connectAs("eve")).rejects.toThrow("the parties are dave,alice,bob,carol");
  await cluster.stop();
  await expect(write("flags/late", 9)).rejects.toMatchObject({ code: "CLOSED" });
});

test("forty racing transactions of two parties take exactly the five free seats", async () => {
  const parties = ["alice", "bob"];
  const cluster = await start({ parties, clients: "all", rules: [{ prefix: "seats/", kind: "owned" }] });
  const connections = await Promise.all(parties.map((party) => cluster.connectAs(party, PATIENT)));
  const races = connections.flatMap((kv, party) =>
    Array.from({ length: 20 }, (_, guest) =>
      kv.transact(async (tx) => {
        const isFree = (await tx.count(kv, { prefix: "seats/" })) < 5;
        if (isFree) tx.put(kv, `seats/${party}-${guest}`, "");
        return isFree;
      }),
    ),
  );
  expect((await Promise.all(races)).filter(Boolean)).toHaveLength(5);
  expect(await connections[0]?.count({ prefix: "seats/" })).toBe(5);
});

test.each<[object, string]>([
  [{ parties: [] }, "different names"],
  [{ parties: ["alice", "alice"] }, "different names"],
  [{ parties: "alice" }, "an array for parties"],
  [{ parties: ["Alice!"] }, "a party name"],
  [{ parties: ["alice"], replicas: 4 }, "either replicas or parties"],
  [{ parties: ["alice"], clients: "listed" }, "with parties"],
  [{ parties: ["alice"], quotas: { alise: 1 } }, 'the party "alise"'],
  [{ parties: ["alice"], quotas: { alice: "1GiB" } }, "quota"],
  [{ parties: ["alice"], rules: [{ prefix: "a/", kind: "own" }] }, "rule"],
  [{ parties: ["alice"], rules: [{ prefix: "a/", kind: "owned", share: true }] }, "did you mean shared"],
  [{ parties: ["alice"], rules: ["a/", "a/b/"].map((prefix) => ({ prefix, kind: "append" })) }, "rule"],
])("refuses the options %j", async (options, message) => {
  await expect(start(options)).rejects.toThrow(message);
});
