// Tier: component
/** `kv view`, and the files that `kv init` prepares for it, on fake replicas and fake admin ports. */

import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { Network } from "../../../../admin/members/network.ts";
import { membersIn } from "../../../../cli/commands/dev.ts";
import * as signerKeys from "../../../../cli/signers/keys.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { knownMembers, knownView } from "../../../../client/files/known-cluster.ts";
import { hex } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { parseJoinFile, parseRotationFile, readyText } from "../../../../protocol/config/member-file.ts";
import { keyFileText, newIdentity, parseKeyFile } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { decodeInvitation } from "../../../../protocol/membership/reconfiguration.ts";
import { decodeSignedStatement } from "../../../../protocol/ordering/administration.ts";
import { type Member, memberOf } from "../../../../protocol/ordering/view.ts";
import { parseNodeFile } from "../../../../server/config.ts";
import { folderPerTest, kv as run } from "../../../unit/cli/streams.ts";
import { inVirtualTime } from "../../../unit/cli/virtual-time.ts";
import { crypto, FakeCluster, FakeReplica } from "../../../unit/client/fake-replicas.ts";

const folder = folderPerTest();
let cluster: FakeCluster;
/** Invitations by the admin port that received them. */
let invitations: Map<number, Member[]>;
/** What GET /ready answers, by admin port. */
let readies: Map<number, () => Response>;
/** What GET /status answers, by admin port. */
let statuses: Map<number, object>;
let path: string;

beforeEach(() => {
  cluster = new FakeCluster({ clock: systemClock(), level: LEVEL_NEWEST, n: 4 });
  invitations = new Map();
  // These are answered at the admin ports.
  cluster.unsealed = ["/invitation", "/ready"];
  readies = new Map();
  statuses = new Map();
  path = folder.in("cluster.json");
  writeFileSync(path, clusterFileText(cluster.file));
  const [administrator] = cluster.world.administrators;
  if (!administrator) throw new Error("no administrator");
  writeFileSync(folder.in("admin.key"), keyFileText("admin", administrator), { mode: 0o600 });
  writeFileSync(folder.in("client.key"), keyFileText("client", newIdentity(crypto)), { mode: 0o600 });
});

const network: Network = {
  transport: { open: (member, events) => cluster.open(member, events) },
  fetch: async (input, init) => {
    const url = new URL(String(input));
    const port = Number(url.port);
    if (url.pathname === "/invitation") {
      const { type, body } = decodeSignedStatement(init?.body as Uint8Array);
      if (init?.method !== "POST" || type !== "invite") throw new Error("no invitation");
      invitations.set(port, [...(invitations.get(port) ?? []), decodeInvitation(body).member]);
      return new Response(null, { status: 202 });
    }
    const status = statuses.get(port);
    if (url.pathname === "/status" && status) return new Response(JSON.stringify(status));
    const ready = url.pathname === "/ready" ? readies.get(port) : undefined;
    if (!ready) throw new TypeError("fetch failed");
    return ready();
  },
};

const kv = (...argv: string[]) => run(["--cluster", path, "--timeout", "20s", ...argv], { network });
const kvInVirtualTime = (...argv: string[]) => inVirtualTime(() => kv(...argv));

/** Prepares a replica with `kv init --join` and fakes its READY endpoint. Returns the path of its join file. */
async function prepared(id: number, ready: { status?: number } = {}): Promise<string> {
  const dir = folder.in(`replica-${id}`);
  const made = await kv("init", "--join", "--id", `${id}`, "--dir", dir, "--base-port", `${7000 + 10 * id}`);
  expect(made.code).toBe(0);
  const { identity } = parseKeyFile(readFileSync(join(dir, "replica.key"), "utf8"), "");
  cluster.world.know(id, identity);
  const file = join(dir, "join.json");
  const { member } = parseJoinFile(readFileSync(file, "utf8"), "");
  const { status } = ready;
  if (status === undefined) becomeReady(member);
  else readies.set(member.adminPort, () => new Response("", { status }));
  return file;
}

function becomeReady(member: Member): void {
  const position = {
    view: 0,
    regency: 0,
    leader: 0,
    decided: 0,
    executed: 0,
    revision: "0",
    historyDigest: "",
    level: LEVEL_NEWEST,
    levelNewest: LEVEL_NEWEST,
  };
  statuses.set(member.adminPort, { replica: member.id, cluster: cluster.file.clusterId, ...position });
  readies.set(member.adminPort, () => {
    const { view } = cluster;
    const ready = cluster.world.ready(view, member, { instance: 0 });
    return new Response(readyText({ view: view.digest, replica: member.id, ready }));
  });
}

/** Runs `happen` when replica 4 is first asked for its READY, which it does not have yet. */
function duringWait(happen: () => void): void {
  const notReady = () => new Response("", { status: 404 });
  readies.set(7042, () => {
    readies.set(7042, notReady);
    happen();
    return notReady();
  });
}

const ids = () => cluster.view.members.map(({ id }) => id);

describe("kv view show", () => {
  test("shows the members, n, f and connections of the newest view, even with an outdated cluster file", async () => {
    cluster.reconfigure((view) => cluster.world.replacing(view, 0, 4));
    const { code, out, err } = await kv("view", "show");
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect(out).toMatch(/^view 1 \(bft\): n=4 f=1 quorum=3, 1 of 1 administrators sign, level \d+\n/);
    expect(out).toMatch(/\n4 {8}127\.0\.0\.1 {2}7040 {5}7041 {3}7042 {3}[0-9a-f]{16} {2}(yes|no) {6,7} \d+\n/);
    const json = JSON.parse((await kv("view", "show", "-o", "json")).out);
    expect(json).toMatchObject({ view: 1, mode: "bft", n: 4, f: 1, quorum: 3, administrators: { threshold: 1 } });
    expect(json.members.map(({ id }: { id: number }) => id)).toEqual([1, 2, 3, 4]);
    // The views that were learned are saved next to the cluster file.
    expect(existsSync(`${path}.views`)).toBe(true);
  });
});

test("kv status queries the current members even with an outdated cluster file, and needs no client key", async () => {
  rmSync(folder.in("client.key"));
  const members = async () => {
    const { replicas } = JSON.parse((await kv("status", "-o", "json")).out) as { replicas: { replica: number }[] };
    return replicas.map(({ replica }) => replica);
  };
  expect(await members()).toEqual([0, 1, 2, 3]);
  cluster.reconfigure((view) => cluster.world.replacing(view, 0, 4));
  expect(await members()).toEqual([1, 2, 3, 4]);
});

describe("membership changes with kv view", () => {
  test("add invites the new replica, waits until it is ready and adds it to the view", async () => {
    const file = await prepared(4);
    const { code, out, err } = await kv("view", "add", file, "--yes");
    expect({ code, out }).toEqual({ code: 0, out: "view 1: n=5 f=1 quorum=4\n" });
    const lines = err.split("\n");
    expect(err).toContain(
      `replica 4:            ${hex(parseJoinFile(readFileSync(file, "utf8"), "").member.signKey)}\n`,
    );
    expect([...lines.slice(0, 6), ...lines.slice(-2)].join("\n")).toBe(
      [
        "add replica 4 at 127.0.0.1:7040: view 0 -> 1",
        "                now  then",
        "replicas (n)    4    5",
        "faulty (f)      1    1",
        "quorum          3    4",
        "may be stopped  1    1",
        "warning: replica 4 runs, but it is unchecked whether clients reach it: no answer at its new address 127.0.0.1:7040",
        "",
      ].join("\n"),
    );
    expect([...invitations.keys()].sort()).toEqual([7002, 7012, 7022, 7032]);
    const [invited] = invitations.get(7002) ?? [];
    expect(invited).toMatchObject({ id: 4, host: "127.0.0.1", adminPort: 7042 });
    expect(ids()).toEqual([0, 1, 2, 3, 4]);
  });

  test("add grows a cluster to seven, set-f changes f, and remove is refused if fewer than 3f+1 would remain", async () => {
    for (const id of [4, 5, 6]) expect((await kv("view", "add", await prepared(id), "--yes")).code).toBe(0);
    const set = await kv("view", "set-f", "2", "--yes", "-o", "json");
    expect(JSON.parse(set.out)).toEqual({
      change: "set f from 1 to 2",
      applied: true,
      before: { view: 3, n: 7, f: 1, quorum: 5, mayStop: 1 },
      after: { view: 4, n: 7, f: 2, quorum: 5, mayStop: 2 },
    });
    const refused = await kv("view", "remove", "0", "--yes");
    expect(refused).toMatchObject({ code: 4, out: "" });
    expect(refused.err).toMatch(
      /^kv: the change is refused: f=2 needs 7 replicas in bft mode; there would be 6 \(SIZES\) \[REFUSED\]\n$/,
    );
    expect((await kv("view", "set-f", "1", "--yes")).err).toContain("note: f drops from 2 to 1");
    expect((await kv("view", "remove", "0", "--yes")).out).toBe("view 6: n=6 f=1 quorum=4\n");
    expect(ids()).toEqual([1, 2, 3, 4, 5, 6]);
    const { err } = await kv("view", "remove", "0", "--yes");
    expect(err).toMatch(/NOT_A_MEMBER/);
  });

  test("after a membership change, kv dev starts only the current members that have a local folder", async () => {
    expect((await kv("view", "add", await prepared(4), "--yes")).code).toBe(0);
    expect((await kv("view", "remove", "0", "--yes")).code).toBe(0);
    for (const id of [0, 1, 3]) {
      mkdirSync(folder.in(`replica-${id}`));
      writeFileSync(folder.in(`replica-${id}/node.yaml`), "");
    }
    const { here, elsewhere } = membersIn(folder.path, await knownView({ path, file: cluster.file }));
    expect(here.map(({ id }) => id)).toEqual([1, 3, 4]);
    expect(elsewhere.map(({ id }) => id)).toEqual([2]);
    const { code, err } = await kv("dev", "--dir", folder.path, "--replicas", "5");
    expect({ code, err }).toMatchObject({ code: 2, err: expect.stringContaining("a cluster of 4 replicas, not 5") });
  });

  test("replace swaps a member for a new replica in one view change", async () => {
    const { code, out } = await kv("view", "replace", "2", await prepared(4), "--yes");
    expect({ code, out }).toEqual({ code: 0, out: "view 1: n=4 f=1 quorum=3\n" });
    expect(ids()).toEqual([0, 1, 3, 4]);
  });

  test("add changes nothing and shows the new replica's status if it is not ready in time", async () => {
    const fetching = await kvInVirtualTime(
      "view",
      "add",
      await prepared(4, { status: 404 }),
      "--yes",
      "--wait",
      "100ms",
    );
    expect(fetching).toMatchObject({ code: 3, out: "" });
    expect(fetching.err).toMatch(/\nkv: replica 4 is not ready: it is fetching the state; [^\n]+\n$/);
    const file = await prepared(5);
    readies.delete(7052);
    const silent = await kvInVirtualTime("view", "add", file, "--yes", "--wait", "2s");
    expect(silent.err).toMatch(
      /kv: waiting for replica 5: it is not responding at 127.0.0.1 \(client port 7050: .+; admin port 7052: .+\); its client/,
    );
    expect([silent.code, cluster.view.id]).toEqual([3, 0]);
  });

  test("add shows the new replica's state transfer progress on a terminal only", async () => {
    const place = {
      view: 0,
      regency: 0,
      leader: 0,
      decided: 0,
      executed: 0,
      revision: "0",
      historyDigest: "",
      level: LEVEL_NEWEST,
      levelNewest: LEVEL_NEWEST,
    };
    const recovery = { phase: "checkpoint", donor: 1, sources: [], instance: 9, bytes: 43, bytesTotal: 100 };
    const pace = { bytesPerSecond: 0, secondsLeft: null, startedMs: 1 };
    const file = await prepared(4, { status: 404 });
    statuses.set(7042, { replica: 4, cluster: cluster.file.clusterId, ...place, recovery: { ...recovery, ...pace } });
    const argv = ["--cluster", path, "--timeout", "20s", "view", "add", file, "--yes", "--wait", "1s"];
    const { code, err } = await inVirtualTime(() => run(argv, { network, terminal: true }));
    expect(code).toBe(3);
    expect(err).toContain("kv: waiting for replica 4: it is fetching the state\n\r\x1b[Kcheckpoint · 43% ·");
    expect(err).toContain("\r\x1b[Kkv: replica 4 is not ready: it is fetching the state; ");
    // Without a terminal, progress lines would flood a log.
    expect((await inVirtualTime(() => run(argv, { network }))).err).not.toContain("43%");
  });

  test("replace stops waiting with ID_USED if another change takes the new replica's id", async () => {
    const file = await prepared(4, { status: 404 });
    duringWait(() => cluster.reconfigure((view) => cluster.world.replacing(view, 2, 4)));
    const { code, out, err } = await kvInVirtualTime("view", "replace", "1", file, "--yes", "--wait", "1m");
    expect({ code, out }, err).toEqual({ code: 4, out: "" });
    expect(err).toMatch(/\nkv: the change is refused: the id was used before[^\n]*\(ID_USED\) \[REFUSED\]\n$/);
    expect((await kv("view", "replace", "1", file, "--yes")).err).toBe(err.split("\n").slice(-2).join("\n"));
  });

  test("add points out that it skips an id, and says how to prepare the skipped replica again", async () => {
    const [fourth, fifth] = [await prepared(4), await prepared(5)];
    expect((await kv("view", "add", fifth, "--yes")).err).toContain("no replica with an id below 5 can join");
    expect(await kv("view", "add", fourth, "--yes")).toMatchObject({
      code: 4,
      err: expect.stringMatching(/stop the new replica at 127.0.0.1:7040, repeat its kv init --join .* --id 6 /),
    });
    expect((await kv("view", "add", fifth, "--yes")).err).toContain(
      "5 at 127.0.0.1:7050 is already a member (ID_USED)",
    );
  });

  test("add shows its plan again and applies it after a compatible concurrent view change", async () => {
    const file = await prepared(4, { status: 404 });
    duringWait(() => {
      cluster.reconfigure(() => ({ type: "setF", f: 0 }));
      becomeReady(parseJoinFile(readFileSync(file, "utf8"), "").member);
    });
    const { out, err } = await kvInVirtualTime("view", "add", file, "--yes", "-o", "json");
    expect(err).toMatch(/view 0 -> 1\n[\s\S]*view 1 -> 2\n/);
    expect(JSON.parse(out)).toMatchObject({ applied: true, before: { view: 1, f: 0 }, after: { view: 2, n: 5 } });
  });

  test.each([
    ["refuses a joiner that stops", true, 4, [0, 1, 2, 3]],
    ["accepts a joiner that keeps running", false, 0, [0, 1, 2, 3, 4]],
  ])("with a member down, add %s after its READY", async (_, stops, exit, members) => {
    const file = await prepared(4);
    const { member } = parseJoinFile(readFileSync(file, "utf8"), "");
    const identityIn = (name: string) => parseKeyFile(readFileSync(folder.in(name), "utf8"), "").identity;
    const identity = identityIn("replica-4/replica.key");
    const joiner = new FakeReplica({ member, identity, view: cluster.view, links: () => [] });
    cluster.replicas.push(joiner);
    cluster.replica(3).down = true;
    const { signKey, signSeed } = identityIn("admin.key");
    const sign = async (message: Uint8Array) => {
      return crypto.signer(signSeed)(message);
    };
    const ready = readies.get(member.adminPort) as () => Response;
    readies.set(member.adminPort, () => {
      joiner.down = stops;
      if (stops) statuses.delete(member.adminPort);
      return ready();
    });
    const read = vi.spyOn(signerKeys, "readAdministratorKey").mockResolvedValue({ signKey, sign });
    onTestFinished(() => read.mockRestore());
    const { code, err } = await kv("view", "add", file, "--yes");
    expect([code, ids(), err.includes("replica 4 (no answer")]).toEqual([exit, members, stops]);
  });

  test("add ignores a new replica's READY message that names another replica or view, or has a wrong signature", async () => {
    const file = await prepared(4);
    const { member } = parseJoinFile(readFileSync(file, "utf8"), "");
    const { view, world } = cluster;
    const good = { view: view.digest, replica: 4, ready: world.ready(view, member, { instance: 0 }) };
    const forged = world.ready(view, member, { instance: 0, identity: newIdentity(crypto) });
    for (const lie of [{ replica: 3 }, { view: crypto.sha256(new Uint8Array(1)) }, { ready: forged }]) {
      readies.set(7042, () => new Response(readyText({ ...good, ...lie })));
      const { code, err } = await kvInVirtualTime("view", "add", file, "--yes", "--wait", "50ms");
      expect(code).toBe(3);
      expect(err).toMatch(/its answer is for another view, or is not signed with its keys/);
    }
    readies.set(7042, () => new Response("hello"));
    expect((await kvInVirtualTime("view", "add", file, "--yes", "--wait", "50ms")).err).toContain(
      "it sent an unexpected response",
    );
    expect(cluster.view.id).toBe(0);
  });
});

describe("kv view set-administrators", () => {
  test("accepts the new keys as files or hex, shows who gains and loses rights, and revokes the old key", async () => {
    const made = await kv("admin-key", folder.in("a.key"), "-o", "json");
    const a = JSON.parse(made.out) as { signKey: string };
    writeFileSync(folder.in("a.pub"), made.out);
    expect((await kv("admin-key", folder.in("b.key"))).out).toMatch(/^key [0-9a-f]{64}\n$/);
    const c = hex(newIdentity(crypto).signKey);
    const keys = [folder.in("a.pub"), folder.in("b.key"), c];
    const { code, err } = await kv("view", "set-administrators", ...keys, "--threshold", "2", "--yes");
    expect(code).toBe(0);
    expect(err).toMatch(/^set the administrators' keys: 2 of 3 must sign: view 0 -> 1\n/);
    expect(err).toContain(`  administrator: ${a.signKey}\n`);
    expect(err).toMatch(/loses: administrator \([0-9a-f]{8}\)/);
    expect(cluster.view).toMatchObject({ id: 1, administratorThreshold: 2 });
    const old = await kv("view", "set-f", "0", "--yes");
    expect(old).toMatchObject({ code: 4, err: expect.stringContaining("[NOT_ADMINISTRATOR]") });
    const signed = await kv(
      "view",
      "set-f",
      "0",
      "--force",
      "--yes",
      "--admin-key",
      folder.in("a.key"),
      folder.in("b.key"),
    );
    expect([signed.code, cluster.view.f]).toEqual([0, 0]);
  });

  test.each([
    ["a list with the same key twice", ["a".repeat(64), "a".repeat(64)], /the same key is given twice/],
    ["a weak, all-zero key", ["0".repeat(64)], /this key is not safe/],
    [
      "a client's key file in place of an administrator's",
      ["client.key"],
      /client\.key does not contain an administrator's key/,
    ],
    ["digits as the only key, without --force", [hex(newIdentity(crypto).signKey)], /nobody can change the cluster/],
    ["a key file that does not exist", ["no-such.pub"], /cannot be read/],
  ])("rejects %s", async (_, names, reason) => {
    const files = names.map((name) => (name.includes(".") ? folder.in(name) : name));
    expect(await kv("view", "set-administrators", ...files, "--yes")).toMatchObject({
      code: 2,
      err: expect.stringMatching(reason),
    });
    expect(cluster.view.id).toBe(0);
  });

  test("rejects a threshold above the number of keys, and warns about a single key", async () => {
    const key = hex(newIdentity(crypto).signKey);
    const few = await kv("view", "set-administrators", key, "--threshold", "2", "--yes");
    expect(few).toMatchObject({ code: 4, err: expect.stringContaining("(THRESHOLD)") });
    const alone = await kv("view", "set-administrators", key, "--dry-run", "--force");
    expect(alone.out).toContain("note: there is one key: if it is lost, the cluster can no longer be changed\n");
  });
});

describe("kv view set-addresses", () => {
  const list = (...args: string[]) => kv("view", "set-addresses", ...args, "-o", "json");

  test("works with all replicas down, by signing a local list that overrides the addresses in the view", async () => {
    for (const replica of cluster.replicas) replica.down = true;
    const { code, out, err } = await kv("view", "set-addresses", "0=10.1.0.1", "3=10.1.0.4,8000,8001,8002");
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect(out).toMatch(
      /^replica 0: 10\.1\.0\.1, ports 7000, 7001, 7002\nreplica 1: 127\.0\.0\.1, .* \(as in the view\)\n/,
    );
    expect(out).toContain(`\nwrote ${path}.addresses\n`);
    const choice = { path, file: cluster.file };
    expect((await knownMembers(choice)).map(({ host, adminPort }) => `${host} ${adminPort}`)).toEqual([
      "10.1.0.1 7002",
      "127.0.0.1 7012",
      "127.0.0.1 7022",
      "10.1.0.4 8002",
    ]);
    expect((await knownView(choice)).digest).toBe(cluster.view.digest);
  });

  test("keeps the addresses from its earlier run that are not given again", async () => {
    const first = JSON.parse((await list("0=10.1.0.1", "1=10.1.0.2")).out);
    const second = JSON.parse((await list("1=10.2.0.2")).out);
    expect(second.number).toBeGreaterThan(first.number);
    expect(second.addresses.map(({ host }: { host: string }) => host)).toEqual(["10.1.0.1", "10.2.0.2"]);
    const shown = JSON.parse((await list("0=10.3.0.1", "--dry-run")).out);
    expect([shown.file, (await knownMembers({ path, file: cluster.file }))[0]?.host]).toEqual([null, "10.1.0.1"]);
  });

  test.each([
    ["a replica id without an address", ["0"], /"0" is not an address/],
    ["a replica id that is not a member", ["9=10.1.0.1"], /replica 9 is not a member; the members are 0, 1, 2, 3/],
    ["two addresses for the same replica", ["0=10.1.0.1", "0=10.1.0.2"], /replica 0 is given twice/],
    ["ports that another replica uses", ["0=127.0.0.1,7010,7011,7012"], /port that another replica uses/],
    ["a port above 65535", ["0=10.1.0.1,1,2,70000"], /ports up to 65535/],
  ])("rejects %s with a usage error and writes nothing", async (_, places, reason) => {
    expect(await list(...places)).toMatchObject({ code: 2, err: expect.stringMatching(reason) });
    expect(existsSync(`${path}.addresses`)).toBe(false);
  });

  test("fails with a one-line error if the address file cannot be written", async () => {
    mkdirSync(`${path}.addresses`);
    expect(await list("0=10.1.0.1")).toMatchObject({ code: 2, err: expect.stringMatching(/^kv: cannot write .*\n$/) });
  });

  test("requires an administrator's key", async () => {
    const stranger = folder.in("stranger.key");
    writeFileSync(stranger, keyFileText("admin", newIdentity(crypto)), { mode: 0o600 });
    const refused = await list("0=10.1.0.1", "--admin-key", stranger);
    expect(refused).toMatchObject({ code: 4, err: expect.stringContaining("[NOT_ADMINISTRATOR]") });
  });
});

describe("kv view", () => {
  test("set-address changes only the given parts of an address, and rejects a host with a port", async () => {
    const { code } = await kv("view", "set-address", "2", "--host", "localhost", "--admin-port", "9999", "--yes");
    expect(code).toBe(0);
    expect(memberOf(cluster.view, 2)).toMatchObject({
      host: "localhost",
      clientPort: 7020,
      peerPort: 7021,
      adminPort: 9999,
    });
    for (const argv of [
      ["set-address", "2", "--host", "10.0.0.9:7020"],
      ["set-addresses", "2=10.0.0.9:7020"],
    ]) {
      const { code: refused, err } = await kv("view", ...argv);
      expect([refused, err]).toEqual([
        2,
        expect.stringContaining("specify only 10.0.0.9; the port 7020 is set separately"),
      ]);
    }
    const same = await kv("view", "set-address", "2", "--host", "localhost", "--yes");
    const note = async (...address: string[]) => (await kv("view", "set-address", "2", ...address, "--dry-run")).out;
    expect(await note("--client-port", "9997")).toContain("note: the replica moves to the new ports by itself\n");
    expect(await note("--admin-port", "9998")).toContain(
      "move replica 2 from localhost:7020,7021,9999 to localhost:7020,7021,9998:",
    );
    expect(await note("--host", "10.0.0.9")).toContain(
      "note: if this is another machine, start the replica there first",
    );
    expect([same.code, same.err.split("\n")[0]]).toEqual([
      4,
      "kv: the change is refused: it changes nothing (NO_CHANGE) [REFUSED]",
    ]);
  });

  test("rotate-key installs the keys from kv init --rotate-key once the replica has proven that it holds them", async () => {
    const home = folder.in("replica-1");
    mkdirSync(home, { mode: 0o700 });
    writeFileSync(
      join(home, "node.yaml"),
      "format: 1\nreplica: 1\ncluster: ../cluster.json\nkeyFile: replica.key\ndataDir: data\n",
    );
    const node = join(home, "node.yaml");
    const made = await kv("init", "--rotate-key", node, "-o", "json");
    const { keyFile, rotation } = JSON.parse(made.out);
    expect([keyFile, rotation]).toEqual([join(home, "replica.key.next"), join(home, "rotate.json")]);
    expect((statSync(keyFile).mode & 0o777).toString(8)).toBe("600");
    const again = await kv("init", "--rotate-key", node);
    expect([again.code, again.err]).toEqual([2, expect.stringContaining("already exists")]);
    const { identity } = parseKeyFile(readFileSync(keyFile, "utf8"), "");
    const { view, world } = cluster;
    const member = { ...(memberOf(view, 1) as Member), signKey: identity.signKey, boxKey: identity.boxKey };
    const ready = world.ready(view, member, { instance: 0, identity });
    readies.set(7012, () => new Response(readyText({ view: view.digest, replica: 1, ready })));
    const before = world.identities.get(1);
    world.know(1, identity);
    if (before) world.identities.set(1, before);
    cluster.onInstall = () => world.know(1, identity);
    const { code, out } = await kv("view", "rotate-key", rotation, "--yes");
    expect({ code, out }).toEqual({ code: 0, out: "view 1: n=4 f=1 quorum=3\n" });
    expect(hex(memberOf(cluster.view, 1)?.signKey ?? "")).toBe(hex(identity.signKey));
    expect(parseRotationFile(readFileSync(rotation, "utf8"), "").signKey).toEqual(identity.signKey);
    expect(invitations.size).toBe(0);
  });
});

describe("a membership change with kv view", () => {
  test("is shown but not applied with --dry-run", async () => {
    const { code, out, err } = await kv("view", "remove", "1", "--dry-run", "-o", "json");
    expect({ code, out }).toEqual({ code: 4, out: "" });
    expect(err).toMatch(/SIZES/);
    const dry = await kv("view", "add", await prepared(4), "--dry-run");
    expect(dry.out).toContain("quorum          3    4\n");
    expect([dry.err, cluster.view.id, invitations.size]).toEqual(["", 0, 0]);
    const json = JSON.parse((await kv("view", "set-f", "0", "--dry-run", "-o", "json")).out);
    expect(json).toMatchObject({ applied: false, after: { view: 1, f: 0 } });
  });

  test("asks for confirmation, and requires --yes without a terminal", async () => {
    const nobody = await kv("view", "set-f", "0", "--force");
    expect([nobody.code, nobody.out]).toEqual([2, ""]);
    expect(nobody.err).toMatch(/\nkv: cannot ask for confirmation without a terminal; add --yes [^\n]+\n$/);
    const asked = (stdin: string) =>
      run(["--cluster", path, "--timeout", "20s", "view", "set-f", "0", "--force"], { network, stdin, terminal: true });
    expect((await asked("no\n")).err).toMatch(/nothing was changed\n$/);
    expect(cluster.view.id).toBe(0);
    expect((await asked("yes\n")).out).toContain("view 1: n=4 f=0 quorum=3");
    expect(cluster.view.f).toBe(0);
  });

  test("is refused if the signing key is missing or is not an administrator's", async () => {
    writeFileSync(folder.in("other.key"), keyFileText("admin", newIdentity(crypto)), { mode: 0o600 });
    const stranger = await kv("view", "set-f", "0", "--yes", "--admin-key", folder.in("other.key"));
    expect([stranger.code, stranger.out]).toEqual([4, ""]);
    expect(stranger.err).toMatch(/^kv: 1 of the cluster's administrators must sign.*\n$/);
    const client = await kv("view", "set-f", "0", "--yes", "--admin-key", folder.in("client.key"));
    expect(client).toMatchObject({ code: 4, err: expect.stringContaining("[NOT_ADMINISTRATOR]") });
    const missing = await kv("view", "set-f", "0", "--yes", "--admin-key", folder.in("none.key"));
    expect([missing.code, missing.err]).toEqual([2, expect.stringContaining("does not exist")]);
    expect(cluster.view.id).toBe(0);
  });

  test("refuses a world-readable administrator's key file, but accepts a world-readable folder around it", async () => {
    chmodSync(folder.path, 0o755);
    expect(await kv("view", "set-f", "0", "--dry-run")).toMatchObject({ code: 0 });
    chmodSync(folder.in("admin.key"), 0o644);
    const loose = await kv("view", "set-f", "0", "--dry-run");
    expect(loose).toMatchObject({ code: 2, out: "", err: expect.stringContaining("[KEY_FILE_PERMISSIONS]") });
  });

  test("rejects a join or key rotation file that is missing, invalid or from another cluster", async () => {
    const file = await prepared(4);
    const other = new FakeCluster({ clock: systemClock() });
    writeFileSync(path, clusterFileText(other.file));
    const foreign = await kv("view", "add", file, "--yes");
    expect([foreign.code, foreign.err]).toEqual([2, expect.stringMatching(/belongs to another cluster/)]);
    writeFileSync(file, "{}");
    expect(await kv("view", "add", file, "--yes")).toMatchObject({ code: 2, err: expect.stringMatching(/join\.json/) });
    expect(await kv("view", "rotate-key", folder.in("none"), "--yes")).toMatchObject({ code: 2 });
  });

  test("exits with 3 if no quorum is reachable", async () => {
    for (const id of [0, 1]) cluster.replica(id).down = true;
    const { code, err } = await kvInVirtualTime("--timeout", "3s", "view", "set-f", "0", "--yes");
    expect(code).toBe(3);
    expect(err).toMatch(/^kv: 2 of the 3 required replicas are connected[^\n]*\n$/);
  });

  test("reports success if the replies are lost but the new view shows that it was applied", async () => {
    let lost = 0;
    for (const replica of cluster.replicas) {
      replica.behaviour = (honest, request) => {
        if (request.kind !== "administer") return honest;
        lost++;
        return null;
      };
    }
    const { code, out } = await kvInVirtualTime("--timeout", "2s", "view", "set-f", "0", "--force", "--yes");
    expect({ code, out }).toEqual({ code: 0, out: "view 1: n=4 f=0 quorum=3\n" });
    expect(lost).toBeGreaterThan(0);
  });

  test("fails with EXPIRED if it is ordered after --valid-for has passed", async () => {
    cluster.aheadMs = 60_000;
    const { code, err } = await kv("view", "set-f", "0", "--force", "--yes", "--valid-for", "30s");
    expect(code).toBe(4);
    expect(err).toMatch(/\nkv: the change is refused: EXPIRED: [^\n]+\n$/);
  });
});

describe("kv init for an existing cluster (--join, --rotate-key)", () => {
  test("writes a joining replica's files with the right permissions, and gives it the next unused id", async () => {
    cluster.reconfigure((view) => cluster.world.adding(view, 4));
    expect((await kv("view", "show")).code).toBe(0);
    const dir = folder.in("next");
    const { code, out } = await kv("init", "--join", "--dir", dir, "--host", "10.0.0.9", "--base-port", "8000");
    expect(code).toBe(0);
    expect(out).toBe(
      `created ${dir}: replica 5 at 10.0.0.9:8000\nstart it here:\n  kv-server --config ${dir}/node.yaml\n` +
        `then, as an administrator:\n  kv view add ${dir}/join.json --cluster ${path}\n`,
    );
    const mode = (name: string) => (statSync(join(dir, name)).mode & 0o777).toString(8);
    expect(readdirSync(dir).sort()).toEqual(["cluster.json", "data", "join.json", "node.yaml", "replica.key"]);
    expect([mode("."), mode("replica.key"), mode("data")]).toEqual(["700", "600", "700"]);
    const { cluster: theirs, member } = parseJoinFile(readFileSync(join(dir, "join.json"), "utf8"), "");
    expect(theirs).toBe(cluster.cluster.id);
    expect(member).toMatchObject({ id: 5, host: "10.0.0.9", clientPort: 8000, peerPort: 8001, adminPort: 8002 });
    const { identity } = parseKeyFile(readFileSync(join(dir, "replica.key"), "utf8"), "");
    expect(member.signKey).toEqual(identity.signKey);
    const node = parseNodeFile(readFileSync(join(dir, "node.yaml"), "utf8"), "");
    expect(node).toMatchObject({ replica: 5, cluster: "cluster.json", join: "join.json" });
    const other = ["--id", "9", "--base-port", "8010", "-o", "json"];
    const json = await kv("init", "--join", "--dir", folder.in("json"), ...other);
    expect(JSON.parse(json.out)).toEqual({
      directory: folder.in("json"),
      replica: 9,
      join: join(folder.in("json"), "join.json"),
    });
  });

  test.each([
    ["--join together with --rotate-key", ["--join", "--rotate-key", "x"], /cannot be used together/],
    ["--id without --join", ["--id", "4"], /--id can be used only with --join/],
    ["a host name with a space", ["--join", "--host", "a b"], /not a host name/],
    ["an id above 65535", ["--join", "--id", "70000"], /integer from 0 to 65535/],
    [
      "an id that was used before",
      ["--join", "--id", "3"],
      /--id 3: ids below 4 were used before and cannot be used again; omit --id/,
    ],
    [
      "the default ports if a member uses them",
      ["--join"],
      /replica 0 listens on 127\.0\.0\.1, ports 7000, 7001, 7002; choose other ports .* --replaces 0 /,
    ],
    ["ports that overlap a member's", ["--join", "--base-port", "7031"], /replica 3 listens/],
    [
      "the ports of a member other than the one in --replaces",
      ["--join", "--base-port", "7031", "--replaces", "2"],
      /replica 3 listens/,
    ],
    [
      "--replaces with an id that is not a member",
      ["--join", "--replaces", "4"],
      /--replaces 4: this replica is not a member; the members are 0, 1, 2, 3/,
    ],
    ["--replaces without --join", ["--replaces", "2"], /--replaces can be used only with --join/],
    [
      "--join with --replicas, which is for a new cluster,",
      ["--join", "--replicas", "4"],
      /--replicas is for a new cluster, but --join is for an existing one/,
    ],
    [
      "--join with --from-snapshot, which is for a new cluster,",
      ["--join", "--from-snapshot", "x"],
      /--from-snapshot is for a new cluster/,
    ],
    [
      "--join with --fault-model, which is for a new cluster,",
      ["--join", "--fault-model", "plain"],
      /--fault-model is for a new cluster/,
    ],
    [
      "--rotate-key with --signed-requests, which is for a new cluster,",
      ["--rotate-key", "node.yaml", "--signed-requests"],
      /--signed-requests is for a new cluster, but --rotate-key/,
    ],
    ["--rotate-key with a missing node.yaml", ["--rotate-key", "no-such/node.yaml"], /node\.yaml/],
  ])("rejects %s and creates no files", async (_, flags, reason) => {
    const before = readdirSync(folder.path);
    const { code, out, err } = await kv("init", "--dir", folder.in("c"), ...flags);
    expect({ code, out }).toEqual({ code: 2, out: "" });
    expect(err).toMatch(reason);
    expect(readdirSync(folder.path)).toEqual(before);
  });

  test("refuses a used id or a current member's address, except the address of the member that it replaces", async () => {
    const join = (name: string, ...flags: string[]) => kv("init", "--join", "--dir", folder.in(name), ...flags);
    cluster.reconfigure((view) => cluster.world.adding(view, 4));
    cluster.reconfigure(() => ({ type: "remove", id: 0 }));
    expect((await kv("view", "show")).code).toBe(0);
    expect((await join("a", "--base-port", "7040")).err).toMatch(/replica 4 listens/);
    expect((await join("a", "--id", "0")).err).toMatch(/ids below 5 were used before/);
    expect(await join("a")).toMatchObject({ code: 0, out: expect.stringContaining("replica 5 at 127.0.0.1:7000") });
    const replacing = await join("b", "--base-port", "7040", "--replaces", "4");
    expect(replacing.code).toBe(0);
    expect(replacing.out).toContain(`  kv view replace 4 ${folder.in("b")}/join.json --cluster ${path}\n`);
    expect((await join("c", "--host", "10.0.0.9", "--base-port", "7040")).code).toBe(0);
  });

  test("refuses an existing directory", async () => {
    const taken = dirname(await prepared(4));
    const { code, err } = await kv("init", "--join", "--dir", taken, "--base-port", "8000");
    expect([code, err]).toEqual([2, expect.stringContaining("already exists")]);
  });
});
