// Tier: external
/** `kv audit` with real processes: what the unit tests cannot show, in few clusters. */
import { spawnSync } from "node:child_process";
import { copyFileSync, cpSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { FAILOVER, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { Party } from "../../support/parties.ts";
import { freeBasePort } from "../../support/ports.ts";
import { compiled, type Ended, Program } from "../../support/programs.ts";
import { randomBytes } from "../../support/random.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { LAST_RELEASE, MISSING, SKIPPED } from "../../support/released-package.ts";
import { SOAK } from "../../support/soak.ts";

const LONG = { timeout: 600_000 };
const WAIT_MS = 120_000;
const WAIT = ["--timeout", "2m"];
const KV = fileURLToPath(compiled("cli/main"));

function linesOf({ code, stdout, stderr }: Ended): Record<string, unknown>[] {
  expect(code, stderr).toBe(0);
  return stdout
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** Runs commands that must succeed, and gives their JSON lines. */
function commands(cluster: TestCluster) {
  return async (...args: string[]) =>
    linesOf(await cluster.kv([...args, ...WAIT, "-o", "json"], { timeoutMs: 2 * WAIT_MS }));
}

function startAuditor(cluster: TestCluster, archive: string): Program {
  const args = ["--cluster", cluster.clusterPath, "audit", "follow", archive, "--every", "50ms"];
  const program = new Program(compiled("cli/main"), args);
  onTestFinished(async () => void (await program.kill("SIGKILL")));
  return program;
}

if (SOAK)
  test(
    "an audit archive survives kills, a full disk and a key rotation, and detects a cluster rolled back to older disks",
    LONG,
    async () => {
      const cluster = await TestCluster.start(FAILOVER);
      const kv = commands(cluster);
      const file = (name: string): string => join(cluster.folder, name);
      const archive = file("archive");
      const client = await cluster.connect({ timeoutMs: WAIT_MS });
      const written: string[] = [];
      const write = async (value = "v"): Promise<void> => {
        const key = `key/${written.length}`;
        await client.put(key, value);
        written.push(key);
      };
      const logged = async (): Promise<unknown[]> =>
        (await kv("audit", "log", archive, "--prefix", "key/", "--keys-only")).map(({ key }) => key);

      for (const replica of [0, 1]) {
        const running = startAuditor(cluster, archive);
        await running.line((line) => line.startsWith("following"), WAIT_MS);
        const second = await cluster.kv(["audit", "follow", archive]);
        expect(second).toMatchObject({ code: 2, stderr: expect.stringContaining("STORAGE_LOCKED") });
        await cluster.kill(replica, "SIGKILL");
        for (let count = 0; count < 5; count++) await write(randomBytes(100_000).toString("hex"));
        await running.kill("SIGKILL");
        await cluster.startOne(replica);
        await cluster.agreement();
      }

      // A file size limit truncates a write, as a full disk does.
      await write("x".repeat(900_000));
      const program = [process.execPath, KV, "--cluster", cluster.clusterPath];
      const once = [...program, "audit", "follow", archive, "--once", ...WAIT];
      const full = spawnSync("bash", ["-c", 'trap "" XFSZ; ulimit -f 2500; exec "$@"', "bash", ...once], {
        encoding: "utf8",
      });
      expect(full).toMatchObject({ status: 2, stderr: expect.stringContaining("cannot be written") });

      const running = startAuditor(cluster, archive);
      await running.line((line) => line.startsWith("following"), WAIT_MS);
      await kv("init", "--rotate-key", join(cluster.home(2), "node.yaml"));
      await kv("view", "rotate-key", join(cluster.home(2), "rotate.json"), "--yes");
      await write();
      await running.line((line) => line === "the cluster is in view 1", WAIT_MS);
      expect(await running.kill("SIGTERM")).toMatchObject({ code: 0 });

      await kv("put", "greeting", "hello", "--receipt", file("changes.receipt"));
      await kv("receipt", "greeting", "--file", file("keys.receipt"));
      await kv("audit", "follow", archive, "--once");
      expect(await logged()).toEqual(written);
      expect(await kv("audit", "check", archive, file("changes.receipt"), file("keys.receipt"))).toMatchObject([
        { whole: true, view: 1, receipts: [{ verdict: "true" }, { verdict: "true" }] },
      ]);
      const log = [...program, "audit", "log", archive, "-o", "json", "--prefix", "key/"];
      const cut = spawnSync("bash", ["-c", 'set -o pipefail; "$@" | head -c 8', "bash", ...log], { encoding: "utf8" });
      expect(cut).toMatchObject({ status: 0, stdout: '{"type":', stderr: "" });
      expect(readdirSync(archive).sort()).toEqual([".lock", "00000001.qlog"]);

      const stopAll = () => cluster.killAll("SIGKILL");
      await cluster.agreement();
      await stopAll();
      for (const id of cluster.ids) cpSync(join(cluster.home(id), "data"), file(`older-${id}`), { recursive: true });
      await cluster.startAll();
      for (let count = 0; count < 5; count++) await write("lost");
      await kv("audit", "follow", archive, "--once");
      await client.close();
      await stopAll();
      for (const id of cluster.ids) {
        rmSync(join(cluster.home(id), "data"), { recursive: true });
        cpSync(file(`older-${id}`), join(cluster.home(id), "data"), { recursive: true });
      }
      await cluster.startAll();
      const stopped = await cluster.kv(["audit", "follow", archive, "--once", ...WAIT], { timeoutMs: 2 * WAIT_MS });
      expect(stopped).toMatchObject({ code: 4, stderr: expect.stringContaining("OTHER_HISTORY") });
      const found = await cluster.kv(["audit", "log", archive, "--prefix", "key/", "--keys-only"]);
      expect(found).toMatchObject({ code: 4, stdout: expect.stringContaining(`\t${written.at(-1)}\n`) });
    },
  );

if (SOAK)
  test(
    "kv audit reports a gap after log truncation, and audits a restored cluster from its origin snapshot",
    LONG,
    async () => {
      const cluster = await TestCluster.start({ replicas: 1, settings: { checkpointPeriod: 128 } });
      const kv = commands(cluster);
      const file = (name: string): string => join(cluster.folder, name);
      const client = await cluster.connect({ timeoutMs: WAIT_MS });
      await kv("audit", "follow", file("archive"), "--once");
      const [{ instance: kept } = {}] = await kv("audit", "check", file("archive"));
      const logFirst = async () => ((await cluster.status(0)) as unknown as { log: { first: number } }).log.first;
      const cut = async (): Promise<true | null> => {
        await client.put("a", "1");
        return (await logFirst()) > Number(kept) + 1 || null;
      };
      await eventually(cut, { what: "a cut of the log", everyMs: 10, timeoutMs: WAIT_MS });
      const follow = ["audit", "follow", file("archive"), "--once", ...WAIT, "-o", "json"];
      const followed = await cluster.kv(follow, { timeoutMs: 2 * WAIT_MS });
      expect(followed).toMatchObject({ code: 4, stderr: expect.stringContaining("has a new gap") });
      expect(linesOf({ ...followed, code: 0 })).toMatchObject([
        { type: "snapshot", lostFrom: Number(kept) + 1 },
        { type: "kept" },
      ]);
      expect(await cluster.kv(["audit", "check", file("archive")])).toMatchObject({
        code: 4,
        stdout: expect.stringMatching(/^gap /m),
      });

      await kv("snapshot", "save", file("origin.qsnap"));
      const folder = temporaryFolder();
      const place = ["--dir", join(folder, "cluster"), "--replicas", "1", "--base-port", `${await freeBasePort(1)}`];
      await kv("init", ...place, "--from-snapshot", file("origin.qsnap"));
      const restored = TestCluster.over(folder);
      await restored.startAll();
      const again = commands(restored);
      await again("put", "a", "2");
      const wrong = await restored.kv([
        "audit",
        "follow",
        file("restored"),
        "--origin",
        join(file("archive"), "00000001.qlog"),
      ]);
      expect(wrong).toMatchObject({ code: 2, stderr: expect.stringContaining("SNAPSHOT_INVALID") });
      await again("audit", "follow", file("restored"), "--once", "--origin", file("origin.qsnap"));
      const [entry] = await again("get", "a");
      expect(await again("audit", "log", file("restored"), "--key", "a")).toMatchObject([
        { value: "2", revision: entry?.modRevision, version: entry?.version },
      ]);
      expect(await again("audit", "follow", file("late"), "--once")).toMatchObject([
        { type: "snapshot", lostFrom: null },
        { type: "kept" },
      ]);
    },
  );

test.skipIf(process.platform !== "linux")(
  "kv audit follow archives the history of a cluster founded by parties, using only the client port",
  LONG,
  async () => {
    const alice = new Party("alice", { folder: temporaryFolder(), index: 0, ownUser: false });
    const env = { KV_CLUSTER: "q/cluster.json", KV_OUTPUT: "json" };
    const must = async (command: string) => linesOf(await alice.run(command, env));
    await must(`kv party init alice --host ${alice.host} --base-port ${await freeBasePort(1)} --dir q`);
    await must("kv party found q/alice.party.json --dir q --faults 0 --clients all");
    await alice.start("kv-server --config q/node.yaml").line((line) => line.startsWith("ready"), WAIT_MS);
    await must("kv put greeting hello");
    await must("kv audit follow archive --once");
    expect(await must("kv audit log archive --writer alice")).toMatchObject([{ key: "greeting", writerName: "alice" }]);

    mkdirSync(join(alice.home, "bare"));
    copyFileSync(join(alice.home, "q/cluster.json"), join(alice.home, "bare/cluster.json"));
    const bare = await alice.run("kv audit follow late --once --cluster bare/cluster.json --identity q/client.key");
    expect(bare).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("snapshot"),
      stderr: expect.stringContaining("charter.json"),
    });
  },
);

if (SOAK)
  test("kv audit follow finds the cluster after all members in its cluster file were removed", LONG, async () => {
    const cluster = await TestCluster.start({ replicas: 1 });
    const kv = commands(cluster);
    const own = (name: string): string => join(cluster.folder, name);
    const follow = ["audit", "follow", own("archive"), "--once", "--cluster", own("cluster.json")];
    for (const name of ["cluster.json", "client.key"]) copyFileSync(join(cluster.directory, name), own(name));
    await kv("put", "a", "1");
    await kv(...follow);
    await kv("init", "--join", "--dir", cluster.home(1), "--id", "1", "--base-port", `${await freeBasePort(2)}`);
    cluster.launch(1);
    await kv("view", "add", join(cluster.home(1), "join.json"), "--yes");
    await kv(...follow);
    await kv("view", "remove", "0", "--yes");
    await cluster.kill(0, "SIGKILL");
    await kv("put", "a", "2");
    expect(await kv(...follow)).toMatchObject([{ type: "view", view: 2 }, { type: "kept" }]);
    expect(await kv("audit", "log", own("archive"), "--key", "a")).toMatchObject([{ value: "1" }, { value: "2" }]);
  });

test.skipIf(MISSING !== null)(
  `kv audit follow archives the history of a replica of the last release across its upgrade${SKIPPED}`,
  LONG,
  async () => {
    const released = releasedPrograms(LAST_RELEASE);
    const basePort = await freeBasePort(1);
    const cluster = await clusterMadeBy(released, { mode: "bft", replicas: 1, basePort, checkpointPeriod: 1_000 });
    const kv = commands(cluster);
    const archive = join(cluster.folder, "archive");
    await cluster.startOne(0, { program: released.server });
    await kv("put", "a", "1");
    await kv("audit", "follow", archive, "--once");
    await cluster.kill(0, "SIGTERM");
    await cluster.startOne(0);
    await kv("view", "upgrade", "--yes");
    await kv("delete", "a");
    await kv("audit", "follow", archive, "--once");
    const writer = expect.stringMatching(/^[0-9a-f]{64}$/);
    expect(await kv("audit", "log", archive, "--key", "a")).toMatchObject([
      { type: "put", writer },
      { type: "delete", writer },
    ]);
  },
);
