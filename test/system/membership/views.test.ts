// Tier: system
/** Membership changes through the command line, while real processes serve clients (protocol section 7). */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../../client/index.ts";
import { FAILOVER, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { change, prepared } from "../../support/joining.ts";
import { Load } from "../../support/load.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, run } from "../../support/programs.ts";
import { SOAK } from "../../support/soak.ts";

test("no write is lost while a replica joins, the leader is removed, and a member rotates its keys", async () => {
  const cluster = await TestCluster.start(FAILOVER);
  const load = new Load({ connections: [await cluster.connect()], writers: 4, strict: true, putTimeoutMs: 60_000 });
  await load.progress(20);
  const { folder } = await prepared(cluster, 4);
  await change(cluster, ["add", join(folder, "join.json")]);
  await load.progress(20);
  await change(cluster, ["remove", "0"]);
  await load.progress(20);
  expect(await cluster.server(0).exited).toMatchObject({ code: 0 });
  expect(existsSync(join(cluster.home(0), "replica.key"))).toBe(false);
  const again = await run(compiled("server/main"), ["--config", join(cluster.home(0), "node.yaml")]);
  expect(again).toMatchObject({ code: 2, stderr: expect.stringMatching(/^kv-server: .* \[REPLICA_RETIRED\]\n$/) });
  expect(await cluster.kv(["init", "--rotate-key", join(cluster.home(2), "node.yaml")])).toMatchObject({ code: 0 });
  await change(cluster, ["rotate-key", join(cluster.home(2), "rotate.json")]);
  await load.progress(20);
  // With one of the four members down, the quorum needs both the new member and the one with rotated keys.
  await cluster.kill(3, "SIGKILL");
  await load.progress(20);
  // Replica 2 then restarts with keys that are not in the cluster file.
  await cluster.startOne(3);
  await cluster.votes(3);
  await cluster.kill(2, "SIGKILL");
  await load.progress(20);
  await cluster.startOne(2);
  await load.stop();
  await cluster.votes(2);
  // On a new disk it has only the key file.
  rmSync(join(cluster.home(2), "replica.key.rotated"));
  await wipeAndRecover(cluster, 2, cluster.member(2).adminPort);
  await load.verify(await cluster.connect());
  const show = await cluster.kv(["view", "show", "-o", "json"]);
  expect(JSON.parse(show.stdout)).toMatchObject({ view: 3, n: 4, f: 1 });
}, 240_000);

test("the only member rebuilds a damaged state store after two key rotations", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const file = (name: string): string => join(cluster.home(0), name);
  for (const value of ["first", "second"]) {
    expect(await cluster.kv(["init", "--rotate-key", file("node.yaml")])).toMatchObject({ code: 0 });
    await change(cluster, ["rotate-key", file("rotate.json")]);
    expect(await cluster.kv(["put", "kept", value])).toMatchObject({ code: 0 });
  }
  await cluster.kill(0, "SIGTERM");
  rmSync(file("data/state/CURRENT"));
  await cluster.startOne(0);
  expect(await cluster.kv(["put", "after", "1", "--timeout", "30s"])).toMatchObject({ code: 0 });
  expect(await cluster.kv(["get", "kept"])).toMatchObject({ code: 0, stdout: "second\n" });
}, 120_000);

if (SOAK)
  test("kv saves a verifiable snapshot after membership changes that it has not seen yet", async () => {
    const cluster = await TestCluster.start(FAILOVER);
    const file = join(cluster.folder, "later.qsnap");
    await cluster.kv(["put", "kept", "yes"]);
    const { folder } = await prepared(cluster, 4);
    await change(cluster, ["add", join(folder, "join.json")]);
    await change(cluster, ["remove", "0"]);
    expect(await cluster.server(0).exited).toMatchObject({ code: 0 });
    const said = cluster.log(0).find(({ msg }) => String(msg).startsWith("removed from the cluster"));
    expect(said).toMatchObject({
      view: 2,
      msg: expect.stringMatching(/secret keys erased, \S+\/replica\.key\.retired remains$/),
    });
    rmSync(`${cluster.clusterPath}.views`);
    const saved = await cluster.kv(["snapshot", "save", file, "-o", "json"], { timeoutMs: 120_000 });
    expect(saved, saved.stderr).toMatchObject({ code: 0 });
    const { signedBy } = JSON.parse(saved.stdout);
    const signers: number[] = signedBy.map(({ replica }: { replica: number }) => replica);
    expect(signers.length).toBeGreaterThanOrEqual(2);
    for (const signer of signers) expect([1, 2, 3, 4]).toContain(signer);
    expect(await cluster.kv(["snapshot", "verify", file])).toMatchObject({ code: 0 });
    const founded = join(cluster.folder, "founded");
    const init = ["init", "--dir", founded, "--from-snapshot", file, "--cluster", cluster.clusterPath];
    expect(await run(compiled("cli/main"), init)).toMatchObject({ code: 0 });
  }, 240_000);

if (SOAK)
  test("a member serves its new ports after kv view set-address, also after a restart", async () => {
    const cluster = await TestCluster.start(FAILOVER);
    const port = await freeBasePort(1);
    const ports = ["--client-port", `${port}`, "--peer-port", `${port + 1}`, "--admin-port", `${port + 2}`];
    await change(cluster, ["set-address", "3", ...ports]);
    const answers = () =>
      fetch(`http://127.0.0.1:${port + 2}/readyz`).then(
        ({ ok }) => ok || null,
        () => null,
      );
    await eventually(answers, { what: "the admin port in its new place" });
    const status = await cluster.kv(["status", "-o", "json", "--timeout", "10s"]);
    expect(JSON.parse(status.stdout)).toMatchObject({ reachable: 4 });
    await cluster.kill(3, "SIGKILL");
    const ready = await cluster.launch(3).line((line) => line.startsWith("ready replica=3 "), 30_000);
    expect(ready).toMatch(new RegExp(`:${port}/ peers=[^ ]*:${port + 1} http=[^ ]*:${port + 2}/`));
    await eventually(answers, { what: "the admin port after a restart" });
  }, 120_000);

if (SOAK)
  test("a member that loses its data after a key rotation or an address change recovers and votes again", async () => {
    const cluster = await TestCluster.start(FAILOVER);
    expect(await cluster.kv(["put", "before", "1"])).toMatchObject({ code: 0 });
    expect(await cluster.kv(["init", "--rotate-key", join(cluster.home(3), "node.yaml")])).toMatchObject({ code: 0 });
    await change(cluster, ["rotate-key", join(cluster.home(3), "rotate.json")]);
    await wipeAndRecover(cluster, 3, cluster.member(3).adminPort);
    const port = await freeBasePort(1);
    const ports = ["--client-port", `${port}`, "--peer-port", `${port + 1}`, "--admin-port", `${port + 2}`];
    await change(cluster, ["set-address", "3", ...ports]);
    await votesAt(port + 2);
    await wipeAndRecover(cluster, 3, port + 2);
    expect(await cluster.kv(["put", "after", "2"], { timeoutMs: 60_000 })).toMatchObject({ code: 0 });
  }, 240_000);

/** Kills the replica, deletes its data, restarts it, and waits until it votes. */
async function wipeAndRecover(cluster: TestCluster, replica: number, adminPort: number): Promise<void> {
  await cluster.wipe(replica);
  await cluster.startOne(replica);
  await votesAt(adminPort);
}

async function votesAt(adminPort: number): Promise<void> {
  const votes = () =>
    fetch(`http://127.0.0.1:${adminPort}/status`).then(
      async (answer) => ((await answer.json()) as { state: string }).state === "voting" || null,
      () => null,
    );
  await eventually(votes, { what: `a vote of whoever answers at port ${adminPort}` });
}

if (SOAK)
  test("a wiped member rejoins and votes after all the members it knew were replaced", async () => {
    const cluster = await TestCluster.start(FAILOVER);
    expect(await cluster.kv(["put", "before", "1"])).toMatchObject({ code: 0 });
    await cluster.wipe(3);
    for (const [gone, id] of [
      [0, 4],
      [1, 5],
      [2, 6],
    ] as const) {
      const { folder } = await prepared(cluster, id);
      await change(cluster, ["replace", `${gone}`, join(folder, "join.json")]);
      expect(await cluster.server(gone).exited).toMatchObject({ code: 0 });
    }
    await cluster.startOne(3);
    await cluster.votes(3);
    expect(await cluster.kv(["put", "after", "2"])).toMatchObject({ code: 0 });
  }, 240_000);

if (SOAK)
  test("clients with the original cluster file still find the cluster after its only member is replaced twice", async () => {
    const cluster = await TestCluster.start({ replicas: 1 });
    expect(await cluster.kv(["put", "kept", "yes"])).toMatchObject({ code: 0 });
    for (const id of [1, 2]) {
      const { folder } = await prepared(cluster, id);
      await change(cluster, ["replace", `${id - 1}`, join(folder, "join.json")]);
    }
    expect(await cluster.kv(["get", "kept"])).toMatchObject({ code: 0, stdout: "yes\n" });
    // No address in the cluster file is in use any more, but kv and the SDK still find the cluster.
    expect(await cluster.kv(["client", "list"])).toMatchObject({ code: 0 });
    const kv = await connect({ cluster: cluster.clusterPath });
    onTestFinished(() => kv.close());
    expect(await kv.get("kept")).toMatchObject({ value: "yes" });
    expect(kv.view.id).toBe(2);
  }, 120_000);
