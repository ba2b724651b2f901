// Tier: system
/**
 * /readyz, the metrics and `kv status` show whether the cluster serves, and a lone surviving replica still serves local
 * reads.
 */

import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { clusterFileText } from "../../../protocol/membership/cluster.ts";
import { FAILOVER, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { change } from "../../support/joining.ts";
import { SOAK, variants } from "../../support/soak.ts";

async function readiness(cluster: TestCluster, replicas = cluster.ids): Promise<number[]> {
  return await Promise.all(replicas.map(async (replica) => (await cluster.http(replica, "/readyz")).code));
}

async function allReady(cluster: TestCluster, replicas = cluster.ids): Promise<void> {
  await eventually(async () => expect(await readiness(cluster, replicas)).toEqual(replicas.map(() => 200)));
}

async function loseDisk(cluster: TestCluster, replica: number): Promise<void> {
  await cluster.kill(replica, "SIGKILL");
  const data = join(cluster.home(replica), "data");
  for (const name of readdirSync(data)) rmSync(join(data, name), { recursive: true });
}

test.each(variants(["bft"], ["cft"]))(
  "in %s mode, replicas become ready without client traffic after a first start, a restart, a crash and a lost disk",
  async (mode) => {
    const cluster = await TestCluster.start({ ...FAILOVER, mode, replicas: mode === "bft" ? 4 : 3 });
    await allReady(cluster);
    for (const replica of SOAK ? cluster.ids : [0, 1]) {
      await cluster.kill(replica, replica % 2 === 0 ? "SIGTERM" : "SIGKILL");
      await allReady(
        cluster,
        cluster.ids.filter((other) => other !== replica),
      );
      await cluster.startOne(replica);
      await allReady(cluster);
    }
    await cluster.killAll("SIGKILL");
    await cluster.startAll();
    await allReady(cluster);
    await loseDisk(cluster, 1);
    await cluster.startOne(1);
    await allReady(cluster);
    expect(await cluster.kv(["status"])).toMatchObject({ code: 0, stderr: "" });
    const recovered = { code: "REPAIRED", detail: expect.stringContaining("recovery is complete") };
    await eventually(async () => expect((await cluster.status(1)).alarms).toMatchObject([recovered]));
  },
  300_000,
);

if (SOAK)
  test("paused or wiped replicas do not count towards readiness, and a lone surviving replica serves local reads", async () => {
    const cluster = await TestCluster.start(FAILOVER);
    const kv = await cluster.connect();
    // The client stays open: closing it sends a request, and a replica whose requests wait for 10 s no longer counts as
    // voting.
    await kv.put("kept", "1");
    await allReady(cluster);

    for (const replica of [2, 3]) cluster.signal(replica, "SIGSTOP");
    await eventually(async () => expect(await readiness(cluster, [0, 1])).toEqual([503, 503]));
    for (const replica of [2, 3]) cluster.signal(replica, "SIGCONT");
    await allReady(cluster);

    await Promise.all([2, 3].map((replica) => loseDisk(cluster, replica)));
    await Promise.all([2, 3].map((replica) => cluster.startOne(replica)));
    await eventually(async () =>
      expect((await cluster.http(0, "/readyz")).text).toContain("4 of 4 connected, 2 voting"),
    );
    await eventually(async () => expect(await readiness(cluster)).toEqual([503, 503, 503, 503]));
    expect(await cluster.metric(0, "quorate_ready")).toBe(0);
    expect(await cluster.kv(["status", "--timeout", "3s"])).toMatchObject({
      code: 3,
      stderr:
        "kv: no quorum: 2 of 4 replicas vote, 3 are needed\n" +
        "kv: more than f=1 members have lost their journals, and cannot vote before the others decide (replica 2, 3). " +
        "If the cluster does not resume when all members run, rescue the data with kv snapshot save, and found a new cluster: " +
        'see "Recover from more than f losses" in docs/operating/recovery.md\n',
    });

    const local = (...args: string[]) => cluster.kv([...args, "--consistency", "local", "--timeout", "20s"]);
    const exported = { code: 0, stdout: '{"key":"kept","value":"1"}\n' };
    await Promise.all([cluster.kill(0, "SIGTERM"), cluster.kill(1, "SIGKILL")]);
    await Promise.all([loseDisk(cluster, 2), cluster.kill(3, "SIGKILL")]);
    await cluster.startOne(2);
    // A replica without data must not say that the key is missing.
    expect(await cluster.kv(["get", "kept", "--consistency", "local", "--timeout", "2s"])).toMatchObject({ code: 3 });
    await cluster.kill(2, "SIGKILL");
    for (const survivor of [0, 1]) {
      await cluster.startOne(survivor);
      expect(await local("get", "kept")).toMatchObject({ code: 0, stdout: "1\n" });
      expect(await local("export", "--no-marks")).toMatchObject(exported);
      expect(await cluster.kv(["get", "kept", "--timeout", "1s"])).toMatchObject({ code: 3 });
      await cluster.kill(survivor, "SIGKILL");
    }
  }, 300_000);

test("a removed member disappears from the metrics", async () => {
  const cluster = await TestCluster.start({ mode: "cft", replicas: 2 });
  await eventually(async () => expect(await cluster.metric(0, "quorate_replica_connected")).toBe(1));
  await change(cluster, ["remove", "1"]);
  await eventually(async () =>
    expect((await cluster.http(0, "/metrics")).text).not.toContain("quorate_replica_connected{"),
  );
  await allReady(cluster, [0]);
});

if (SOAK)
  test("a wiped replica with an edited cluster file exits with an error about that file, and kv recover fixes it", async () => {
    const cluster = await TestCluster.start(FAILOVER);
    await allReady(cluster);
    await loseDisk(cluster, 3);
    const first = readFileSync(cluster.clusterPath);
    writeFileSync(cluster.clusterPath, clusterFileText({ ...cluster.file, maxClients: 77 }));
    const server = cluster.launch(3);
    expect((await server.exited).code).toBe(2);
    expect(server.stderr).toContain("started with a different version of cluster.json");
    expect((await cluster.kv(["status"])).stderr).toContain("(kv client limit 77)");
    writeFileSync(cluster.clusterPath, first);
    expect(await cluster.kv(["recover", "--replica", "3", "--yes"])).toMatchObject({ code: 0 });
    await cluster.startOne(3);
    await allReady(cluster);
    expect((await cluster.status(3)).alarms.map(({ code }) => code)).toEqual(["REPAIRED"]);
  });
