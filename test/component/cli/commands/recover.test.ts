// Tier: component
/** `kv recover` deletes nothing, moves nothing while the server runs, and asks for confirmation. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { clusterFileText, parseClusterFile } from "../../../../protocol/membership/cluster.ts";
import { loadServerConfig, NOT_REPORTED } from "../../../../server/config.ts";
import { openStorage } from "../../../../storage/directory/on-disk.ts";
import { folderPerTest, kv } from "../../../unit/cli/streams.ts";

const folder = folderPerTest();
let servers: Map<number, Server>;
const data = (name = ""): string => folder.in(`c/replica-1/data/${name}`);

beforeEach(async () => {
  servers = new Map();
  await kv(["init", "--dir", folder.in("c"), "--base-port", "47100"]);
  for (const store of ["journal", "state"]) {
    mkdirSync(data(store));
    writeFileSync(data(`${store}/CURRENT`), store);
    writeFileSync(data(`${store}/LOCK`), "");
  }
});
afterEach(async () => {
  for (const id of [...servers.keys()]) await stopServing(id);
});

const recover = (...flags: string[]) =>
  kv(["recover", "--replica", "1", "--cluster", folder.in("c/cluster.json"), ...flags]);

/** Starts fake admin ports that report the given state for each replica id. */
async function serveStates(states: Readonly<Record<number, string>>, view = 0, more: object = {}): Promise<void> {
  const path = folder.in("c/cluster.json");
  const file = parseClusterFile(readFileSync(path, "utf8"), path);
  const place = {
    view,
    regency: 0,
    leader: 0,
    decided: 1,
    executed: 1,
    revision: "1",
    historyDigest: "",
    level: 12,
    levelNewest: 12,
  };
  for (const member of file.members) {
    const { id: replica } = member;
    const state = states[replica];
    if (state === undefined) continue;
    const told = JSON.stringify({ replica, cluster: file.clusterId, ...place, state, pid: 77, ...more });
    const server = createServer((_, response) => response.end(told));
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    servers.set(replica, server);
    member.adminPort = (server.address() as AddressInfo).port;
  }
  writeFileSync(path, clusterFileText(file));
}

async function stopServing(replica: number): Promise<void> {
  const server = servers.get(replica);
  server?.closeAllConnections();
  await new Promise((resolve) => server?.close(resolve) ?? resolve(null));
  servers.delete(replica);
}

test("kv recover moves a replica's journal and state to a new folder on each run, and prints the next step", async () => {
  await serveStates({ 0: "voting", 2: "voting", 3: "voting" });
  const { code, out, err } = await recover("--yes");
  expect({ code, err }).toEqual({ code: 0, err: "" });
  expect(out).toContain(`journal, state moved to ${data("aside/recover-1")}\n`);
  expect(out).toContain(`  kv-server --config ${folder.in("c/replica-1/node.yaml")}\n`);
  expect(readFileSync(data("aside/recover-1/journal/CURRENT"), "utf8")).toBe("journal");
  expect(readdirSync(data()).sort()).toEqual(["aside", "founding.json", "upgrades.json"]);
  mkdirSync(data("state"));
  const again = await recover("--yes", "-o", "json");
  expect(JSON.parse(again.out)).toMatchObject({ replica: 1, aside: data("aside/recover-2"), moved: ["state"] });
  expect((await recover("--yes")).err).toMatch(/contains no data; start the replica, and it will fetch everything: /);
});

test("kv recover leaves folders alone that no replica wrote", async () => {
  for (const store of ["journal", "state"]) for (const name of ["CURRENT", "LOCK"]) rmSync(data(`${store}/${name}`));
  writeFileSync(data("state/notes.txt"), "mine");
  expect(await recover("--yes", "--force")).toMatchObject({
    code: 2,
    err: expect.stringContaining("no replica wrote"),
  });
});

test("kv recover says that a linked journal leaves its disk, and where the old one stays", async () => {
  await serveStates({ 0: "voting", 2: "voting", 3: "voting" });
  renameSync(data("journal"), folder.in("fast"));
  symlinkSync("../../../fast", data("journal"));
  const { code, err } = await recover("--yes");
  expect(code).toBe(0);
  expect(err).toMatch(/^kv: warning: journal is a symbolic link to \/.*\/fast, .*the new journal will be in .*\n$/);
  expect(readFileSync(folder.in("fast/CURRENT"), "utf8")).toBe("journal");
});

test("kv recover needs no node.yaml if environment variables configure the replica", async () => {
  await serveStates({ 0: "voting", 2: "voting", 3: "voting" });
  const files = {
    QUORATE_CLUSTER: folder.in("c/cluster.json"),
    QUORATE_KEY_FILE: folder.in("c/replica-1/replica.key"),
  };
  const env = { ...files, QUORATE_REPLICA: "1", QUORATE_DATA_DIR: data() };
  rmSync(folder.in("c/replica-1/node.yaml"));
  expect((await kv(["recover", "--replica", "2", "--yes"], { env })).err).toContain("QUORATE_REPLICA belongs to");
  expect(await kv(["recover", "--replica", "1", "--yes"], { env })).toMatchObject({
    code: 0,
    out: expect.stringContaining("\n  kv-server\n"),
  });
});

test("a replica's first start after kv recover reports where the journal was moved, and later starts do not", async () => {
  await serveStates({ 0: "voting", 2: "voting", 3: "voting" });
  for (const store of ["journal", "state"]) rmSync(data(store), { recursive: true });
  const { cluster, dataDir } = loadServerConfig(folder.in("c/replica-1/node.yaml"), { env: {} });
  const founding = { cluster: cluster.id, replica: 1, genesis: cluster.genesis };
  const repairs = async () => {
    const storage = await openStorage({ directory: dataDir, founding });
    await storage.close();
    return storage.repairs;
  };
  expect(await repairs()).toEqual([]);
  for (const recovered of ["aside/recover-1", "aside/recover-2"]) {
    expect((await recover("--yes")).code).toBe(0);
    expect(await repairs()).toEqual([{ store: "journal", reason: "kv recover set it aside", setAside: recovered }]);
    expect(await repairs()).toEqual([]);
  }
  rmSync(data("journal"), { recursive: true });
  const missing = "the journal was missing";
  expect(await repairs()).toEqual([{ store: "journal", reason: missing, setAside: null }]);
});

test.skipIf(process.getuid?.() !== 0)(
  "kv recover run as root leaves the moved files owned by the replica's user",
  async () => {
    await serveStates({ 0: "voting", 2: "voting", 3: "voting" });
    const nobody = 65_534;
    chownSync(data(), nobody, nobody);
    expect((await recover("--yes")).code).toBe(0);
    for (const path of ["aside", "aside/recover-1", `aside/recover-1/${NOT_REPORTED}`]) {
      expect(statSync(data(path)).uid, path).toBe(nobody);
    }
  },
);

test("kv recover requires --yes when not run on a terminal", async () => {
  await serveStates({ 0: "voting", 2: "voting", 3: "voting" });
  expect(await recover()).toMatchObject({ code: 2, out: "", err: expect.stringContaining("add --yes") });
  expect(existsSync(data("journal"))).toBe(true);
});

test("kv recover --help says that --wait has no time limit by default", async () => {
  expect((await kv(["recover", "--help"])).out).toContain("--wait has no time limit unless --timeout is given");
});

test("kv recover refuses the configuration of another replica", async () => {
  const { code, err } = await recover("--yes", "--config", folder.in("c/replica-2/node.yaml"));
  expect(code).toBe(2);
  expect(err).toMatch(/belongs to replica 2, not to replica 1/);
});

test("kv recover refuses while the replica is running, and --wait times out if it does not vote again", async () => {
  await serveStates({ 0: "voting", 1: "voting", 2: "voting", 3: "voting" });
  expect(await recover("--yes")).toMatchObject({
    code: 2,
    err: "kv: replica 1 is running (pid 77); stop it first, then run this again\n",
  });
  expect(existsSync(data("journal"))).toBe(true);
  await stopServing(1);
  const waited = await recover("--yes", "--wait", "--timeout", "600ms");
  expect(waited).toMatchObject({ code: 3, err: expect.stringContaining("replica 1 is not voting yet: waiting") });
});

describe("kv recover's check that the other replicas form a quorum", () => {
  const short =
    "the other replicas do not form a quorum without replica 1: 2 of 3 are voting, 3 are needed (replica 3: forgotten)";

  test("requires --force if the other replicas report no quorum", async () => {
    await serveStates({ 0: "voting", 2: "voting", 3: "forgotten" });
    const refused = await recover("--yes");
    expect(refused).toEqual({ code: 3, out: "", err: `kv: ${short}; start them first, or add --force\n` });
    expect(existsSync(data("journal"))).toBe(true);
    expect(await recover("--yes", "--force")).toMatchObject({ code: 0, err: `kv: warning: ${short}\n` });
  });

  test("requires --force if the other replicas are in a newer view (membership) than kv knows", async () => {
    await serveStates({ 0: "voting", 2: "voting", 3: "voting" }, 2);
    const unknown =
      "the other replicas are in view 2, but the newest locally known view is 0, so kv cannot check whether they form a quorum without replica 1";
    const refused = await recover("--yes");
    const remedy = "specify a cluster file that has its .views file next to it (--cluster), or add --force";
    expect(refused).toEqual({ code: 3, out: "", err: `kv: ${unknown}; ${remedy}\n` });
    expect(existsSync(data("journal"))).toBe(true);
    expect(await recover("--yes", "--force")).toMatchObject({ code: 0, err: `kv: warning: ${unknown}\n` });
  });

  test("requires --force in a split", async () => {
    const alarms = [{ code: "STATE_SPLIT", detail: "", sinceMs: 1 }];
    await serveStates({ 0: "voting", 2: "voting", 3: "voting" }, 0, { alarms });
    expect(await recover("--yes")).toMatchObject({ code: 3, err: expect.stringContaining("the cluster is split") });
    expect(existsSync(data("journal"))).toBe(true);
  });

  test("requires --force on a terminal too, and then still asks", async () => {
    await serveStates({ 0: "voting", 2: "voting", 3: "forgotten" });
    const asked = (stdin: string, flags = ["--force"]) =>
      kv(["recover", "--replica", "1", "--cluster", folder.in("c/cluster.json"), ...flags], { stdin, terminal: true });
    expect((await asked("y\n", [])).code).toBe(3);
    const { code, err } = await asked("n\n");
    expect([code, err.startsWith(`kv: warning: ${short}\n`)]).toEqual([2, true]);
    expect(err).toMatch(/fetch everything again anyway\? \(y\/N\)/);
    expect(existsSync(data("journal"))).toBe(true);
    expect((await asked("y\n")).code).toBe(0);
  });

  test("requires --force if too few admin ports are reachable to tell", async () => {
    await serveStates({ 2: "voting", 3: "voting" });
    expect(await recover("--yes")).toMatchObject({ code: 3, err: expect.stringContaining("or add --force") });
    expect(existsSync(data("journal"))).toBe(true);
    const { code, err } = await recover("--yes", "--force");
    expect({ code, err }).toEqual({
      code: 0,
      err: "kv: warning: cannot tell whether the other replicas form a quorum without replica 1: 2 of 3 are voting, 3 are needed (replica 0: not running)\n",
    });
  });
});

test("kv recover refuses and moves nothing while another process has LevelDB open", async () => {
  folder.remove();
  mkdirSync(folder.path);
  await kv(["init", "--dir", folder.in("c"), "--base-port", "47100"]);
  const code = `import { Level } from "level"; const db = new Level(process.argv[1]); await db.open(); console.log("open"); setInterval(() => {}, 1000);`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", code, data("journal")], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  try {
    await once(child.stdout, "data");
    const { code: exit, err } = await recover("--yes");
    expect(exit).toBe(2);
    expect(err).toMatch(/a running server has .*journal open; stop it first/);
    expect(existsSync(data("journal"))).toBe(true);
  } finally {
    child.kill("SIGKILL");
    await once(child, "exit");
  }
  expect((await recover("--yes", "--force")).code).toBe(0);
  expect(readdirSync(data()).sort()).toEqual(["aside", "founding.json", "upgrades.json"]);
});

test("kv recover moves nothing if --cluster names another cluster than the replica's", async () => {
  await kv(["init", "--dir", folder.in("other")]);
  const files = ["--config", folder.in("c/replica-1/node.yaml"), "--cluster", folder.in("other/cluster.json")];
  const { code, err } = await kv(["recover", "--replica", "1", ...files, "--yes", "--force"]);
  expect([code, err]).toEqual([2, expect.stringContaining("does not belong to the cluster")]);
  expect(readFileSync(data("journal/CURRENT"), "utf8")).toBe("journal");
});

test("kv recover moves another cluster's data only with --force", async () => {
  await serveStates({ 0: "voting", 2: "voting", 3: "voting" });
  await kv(["init", "--dir", folder.in("other")]);
  writeFileSync(data("founded-with.json"), readFileSync(folder.in("other/cluster.json")));
  expect(await recover("--yes")).toMatchObject({ code: 2, err: expect.stringContaining("data of another cluster") });
  expect((await recover("--yes", "--force")).code).toBe(0);
});
