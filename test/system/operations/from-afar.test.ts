// Tier: external
/**
 * Remote access to the admin ports of real replicas (protocol section 2, "The admin port"). Everything runs on
 * loopback, but the programs are patched to treat every address as remote (platform/this-machine.ts).
 */
import { appendFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { prepared } from "../../support/joining.ts";
import { freeBasePort } from "../../support/ports.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { MISSING, RELEASE } from "../../support/released-package.ts";

const NO_OWN_ADDRESS = `
import { syncBuiltinESMExports } from "node:module";
import { BlockList } from "node:net";
import os from "node:os";
BlockList.prototype.check = () => false;
os.networkInterfaces = () => ({});
syncBuiltinESMExports();
`;

/** For every program that the test starts from now on, 127.0.0.1 is the address of another machine. */
function treatLoopbackAsRemote(): void {
  const file = join(temporaryFolder(), "no-own-address.mjs");
  writeFileSync(file, NO_OWN_ADDRESS);
  vi.stubEnv("NODE_OPTIONS", `--import=${pathToFileURL(file).href}`);
  onTestFinished(() => void vi.unstubAllEnvs());
}

test("kv status, view and snapshot save work remotely with a key, and /status rejects remote requests without one", async () => {
  treatLoopbackAsRemote();
  const cluster = await TestCluster.create({ clients: "listed" });
  await cluster.launchAll();
  for (const id of cluster.ids) await eventually(async () => (await cluster.http(id, "/readyz")).code === 200);
  // Otherwise kv would find the keys next to the cluster file.
  const [client, admin, stranger] = ["client.key", "admin.key", "stranger.key"].map((name) =>
    join(cluster.folder, name),
  ) as [string, string, string];
  renameSync(join(cluster.directory, "client.key"), client);
  renameSync(join(cluster.directory, "admin.key"), admin);
  const kv = (...args: string[]) => cluster.kv(["--timeout", "60s", ...args], { timeoutMs: 120_000 });
  const succeeds = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await kv(...args);
    expect(code, `kv ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
    return stdout;
  };

  for (const path of ["/status", "/metrics"]) expect((await cluster.http(0, path)).code, path).toBe(403);
  expect(await kv("status")).toMatchObject({ code: 4, stdout: expect.stringContaining("requires a client key") });
  await succeeds("client-key", stranger);
  expect(await kv("status", "--identity", stranger)).toMatchObject({
    code: 4,
    stdout: expect.stringContaining("this key does not belong to a client or administrator"),
  });

  for (const key of [client, admin]) {
    // kv learns the level only from the admin ports.
    expect(await succeeds("view", "show", "--identity", key)).toMatch(/, level \d+\n/);
    expect(await succeeds("status", "--identity", key)).toContain("reachable=4");
  }
  expect(await succeeds("view", "upgrade", "--yes", "--admin-key", admin)).toContain("is already active");
  await succeeds("put", "key", "value", "--identity", client);
  await succeeds("snapshot", "save", join(cluster.folder, "saved.qsnap"), "--identity", client);
  const { folder } = await prepared(cluster, 4);
  expect(await succeeds("view", "add", join(folder, "join.json"), "--yes", "--admin-key", admin)).toContain("n=5");
}, 300_000);

test.skipIf(MISSING !== null)(
  `with an old release's node.yaml, /status is closed to remote requests until admin.access opens it${MISSING ? ` (skipped: ${MISSING})` : ""}`,
  async () => {
    const basePort = await freeBasePort(1);
    const cluster = await clusterMadeBy(releasedPrograms(RELEASE.v0_1_0_level0), {
      mode: "cft",
      replicas: 1,
      basePort,
      checkpointPeriod: 128,
    });
    const oneRun = async (): Promise<number> => {
      await cluster.startOne(0);
      const { code: status } = await cluster.http(0, "/status");
      await cluster.kill(0, "SIGTERM");
      return status;
    };
    // No other machine reaches a port on loopback.
    expect(await oneRun()).toBe(200);
    treatLoopbackAsRemote();
    expect(await oneRun()).toBe(403);
    appendFileSync(join(cluster.home(0), "node.yaml"), "admin: { access: all }\n");
    expect(await oneRun()).toBe(200);
  },
);
