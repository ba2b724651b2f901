// Tier: component
/** `kv status`: displays the replicas' reports, and withstands malformed or malicious ones. */

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { adminUrl } from "../../../../admin/members/admin-port.ts";
import { askReplicas } from "../../../../admin/members/replica-status.ts";
import { alarmsBehind } from "../../../../cli/cluster/alarms-behind.ts";
import { statusJson, statusTable } from "../../../../cli/cluster/status-text.ts";
import { addressesOf, firstTaken } from "../../../../cli/local/ports.ts";
import { writeCluster } from "../../../../cli/local/write-cluster.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { type ClusterFile, clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { freeBasePort } from "../../../support/ports.ts";
import { folderPerTest, kv } from "../../../unit/cli/streams.ts";

const MIB = 1024 * 1024;

type Answer = (replica: number) => { code?: number; body: string } | "silence";

const folder = folderPerTest();
let servers: Server[];
let file: ClusterFile;
let answer: Answer;

const good = (replica: number, extra: object = {}): { body: string } => ({
  body: JSON.stringify({
    replica,
    cluster: file.clusterId,
    view: 0,
    regency: 0,
    leader: 0,
    decided: 12,
    executed: 12 - replica,
    revision: "9007199254740991",
    historyDigest: "ab".repeat(32),
    state: "voting",
    level: 0,
    levelNewest: 0,
    // These stand-ins have no client ports, at which they could answer reads.
    service: "other",
    pid: 1,
    peers: [],
    ...extra,
  }),
});

beforeEach(async () => {
  servers = [];
  answer = (replica) => good(replica);
  const directory = folder.in("c");
  const clients = "open";
  file = await writeCluster({
    directory,
    replicas: 4,
    hosts: ["127.0.0.1"],
    basePort: 7_000,
    clients,
    signedRequests: false,
  });
  for (const member of file.members) {
    const server = createServer((_, response) => {
      const answered = answer(member.id);
      if (answered !== "silence") response.writeHead(answered.code ?? 200).end(answered.body);
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    servers.push(server);
    member.clientPort = await freeBasePort();
    member.adminPort = (server.address() as AddressInfo).port;
  }
  writeFileSync(folder.in("c/cluster.json"), clusterFileText(file));
});

afterEach(async () => {
  for (const server of servers) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

/** The timeout is long enough for every response that is sent. */
const status = (...flags: string[]) =>
  kv(["status", "--cluster", folder.in("c/cluster.json"), "--timeout", "20s", ...flags]);

describe("kv status", () => {
  test("prints n, f and the quorum size, then one row per replica with its lag", async () => {
    const { code, out, err } = await status();
    expect({ code, err }).toEqual({ code: 0, err: "" });
    const lines = out.trimEnd().split("\n");
    expect(lines[0]).toBe("n=4 f=1 quorum=3 reachable=4 mode=bft level=0");
    expect(lines[1]?.split(/ +/)).toEqual(
      "REPLICA REACHABLE VIEW REGENCY LEADER DECIDED EXECUTED REVISION LAG STATE".split(" "),
    );
    expect(lines[5]?.split(/ +/)).toEqual(["3", "yes", "0", "0", "0", "12", "9", "9007199254740991", "3", "voting"]);
  });

  test("with leader rotation shows the fault model, when the leader changes next, and which replicas are on probation", async () => {
    const malicious: ClusterFile = { ...file, faultModel: "malicious", rotation: 5, signedRequests: true };
    writeFileSync(folder.in("c/cluster.json"), clusterFileText(malicious));
    answer = (replica) => good(replica, { leader: 2, onProbation: [0, 3], decided: replica === 1 ? 13 : 12 });
    const { out } = await status();
    expect(out).toMatch(/^n=4 f=1 quorum=3 reachable=4 mode=bft fault-model=malicious rotation=5 level=0\n/);
    expect(out).toMatch(/\nreplica 2 leads up to instance 14; on probation: 0,3\n$/);
    answer = (replica) => good(replica, { leader: 3, onProbation: [], decided: 14 });
    expect((await status()).out).toMatch(/\nreplica 3 leads up to instance 19\n$/);
    expect(JSON.parse((await status("-o", "json")).out)).toMatchObject({
      rotation: 5,
      replicas: [{ onProbation: [] }, {}, {}, {}],
    });
  });

  test("shows how much key history is retained and each replica's watch count, if the replicas report them", async () => {
    const most = { seconds: 3600, changes: 1_000_000, bytes: 1024 * MIB };
    const history = { oldest: "12", changes: 300, bytes: 2 * MIB, most };
    answer = (replica) => good(replica, replica === 3 ? {} : { history, watches: 5 + replica });
    const lines = (await status("-o", "table")).out.trimEnd().split("\n");
    expect(lines.slice(2, 6).map((line) => line.split(/ +/).at(-2))).toEqual(["5", "6", "7", "-"]);
    expect(lines[7]).toBe(
      "history from revision 12 on: 300 changes, 2.0 MiB (limits: 3600 seconds, 1000000 changes, 1.0 GiB)",
    );
    expect(JSON.parse((await status("-o", "json")).out).replicas[1]).toMatchObject({ history, watches: 6 });
  });

  test("prints one version line, or one per build if the replicas differ", async () => {
    const today = { version: "0.2.0", commit: "1a2b3c4d" };
    answer = (replica) => good(replica, today);
    expect((await status()).out).toMatch(/voting\nversion 0\.2\.0\+1a2b3c4d\n$/);
    const builds = [today, { version: "0.1.0" }, { version: "0.2.0\n", commit: null }, today];
    answer = (replica) => good(replica, builds[replica]);
    expect((await status()).out.trimEnd().split("\n").slice(6)).toEqual([
      "version 0.2.0+1a2b3c4d: replicas 0,3",
      "version 0.1.0: replica 1",
      expect.stringMatching(/^version 0\.2\.0.+: replica 2$/),
    ]);
    const { replicas } = JSON.parse((await status("-o", "json")).out);
    expect(replicas.slice(0, 2)).toMatchObject([today, { version: "0.1.0", commit: null }]);
  });

  test.each([
    [[13, 13, 13, 13], "level 13; to raise it: kv view upgrade\n"],
    [[9, 8, 9, 9], "level 8; to raise it: kv view upgrade --to 8\n"],
    [[9, 9, 7, 9], null],
  ])("advises a cluster at level 7 whose members support %j", async (newest, advice) => {
    answer = (replica) => good(replica, { level: 7, levelNewest: newest[replica] });
    expect((await status()).out.split("all members support ")[1] ?? null).toBe(advice);
  });

  test("shows the alarm for a low level, and neither it nor a failed command names that as a cause", async () => {
    const alarms = ["LEVEL_LOW", "DISK_LOW"].map((code) => ({ code, detail: "detail", sinceMs: 0 }));
    answer = (replica) => good(replica, { alarms });
    const { out, err } = await status();
    expect([out.includes("ALARM LEVEL_LOW"), err.includes("DISK_LOW"), err.includes("LEVEL_LOW")]).toEqual([
      true,
      true,
      false,
    ]);
    const causes = await alarmsBehind(new QuorateError("TIMEOUT", ""), {
      cluster: folder.in("c/cluster.json"),
      output: "simple",
    });
    expect(new Set(causes.map((line) => /ALARM (\w+)/.exec(line)?.[1]))).toEqual(new Set(["DISK_LOW"]));
  });

  test("does not advise an upgrade while no quorum votes", async () => {
    answer = (replica) => good(replica, { level: 0, levelNewest: 10, votes: replica < 2 });
    expect((await status()).out).not.toContain("kv view upgrade");
  });

  test("shows the range of round-trip times, and every link between members with -o table", async () => {
    const peersOf = (from: number) =>
      [0, 1, 2, 9].map((replica) => ({ replica, connected: true, roundTripMs: 0.254 + 40 * from * replica }));
    answer = (replica) => good(replica, replica === 3 ? {} : { peers: peersOf(replica) });
    expect((await status()).out).toMatch(/\nround trips: 0\.25 to 80 ms \(longest from replica 2 to replica 1\)\n$/);
    expect((await status("-o", "table")).out.trimEnd().split("\n").slice(-5)).toEqual([
      "round trips (ms)  to 0  to 1  to 2  to 3",
      "from 0            -     0.25  0.25  -",
      "from 1            0.25  -     80    -",
      "from 2            0.25  80    -     -",
      "from 3            -     -     -     -",
    ]);
    expect(JSON.parse((await status("-o", "json")).out).replicas[1].roundTrips).toEqual([
      { to: 0, milliseconds: 0.254 },
      { to: 2, milliseconds: 80.254 },
    ]);
  });

  test("reads a key from a pipe once, although it connects several times", async () => {
    const pipe = folder.in("pipe");
    execFileSync("mkfifo", ["-m", "600", pipe]);
    const written = writeFile(pipe, readFileSync(folder.in("c/client.key")));
    answer = (replica) => good(replica, { view: 1, service: "store" });
    expect(await status("--identity", pipe)).toMatchObject({ code: 0, err: "" });
    await written;
  });

  test("-o json prints a stable set of fields", async () => {
    const { out } = await status("-o", "json");
    const parsed = JSON.parse(out);
    expect(Object.keys(parsed)).toEqual([
      "mode",
      "n",
      "f",
      "quorum",
      "rotation",
      "reachable",
      "replicas",
      "verdicts",
      "answerCheck",
      "health",
      "problems",
    ]);
    expect(parsed.replicas[1]).toMatchObject({ replica: 1, reachable: true, lag: 1, revision: "9007199254740991" });
  });

  test("shows a replica with closed ports as running if f+1 others are connected to it", async () => {
    await new Promise((resolve) => servers[3]?.close(resolve));
    const linkedTo =
      (count: number): Answer =>
      (replica) =>
        good(replica, { peers: [{ replica: 3, connected: replica < count }] });
    answer = linkedTo(2);
    const { clientPort, adminPort } = file.members[3] ?? {};
    const { out } = await status();
    expect(out).toMatch(/3 +no .*runs, but its ports are closed/);
    expect(out).toContain(
      `replica 3 at 127.0.0.1: client port ${clientPort}: closed; admin port ${adminPort}: closed\n`,
    );
    answer = linkedTo(1);
    expect((await status()).out).toMatch(/3 +no .*not running/);
  });

  test("exits with 0 if one of four replicas is down, and with 3 if two are", async () => {
    answer = (replica) => (replica === 3 ? { code: 503, body: "" } : good(replica));
    const one = await status();
    expect(one.code).toBe(0);
    expect(one.out).toContain("\nwarning: 3 of 4 replicas report that they vote, so no other replica may fail\n");
    expect(one.out).toMatch(/3 +no .*HTTP 503/);
    answer = (replica) => (replica >= 2 ? { code: 503, body: "" } : good(replica));
    const two = await status();
    expect(two.code).toBe(3);
    expect(two.err).toBe("kv: no quorum: 2 of 4 replicas answer, 3 are needed\n");
    answer = () => "silence";
    expect((await status("--timeout", "200ms")).out).toMatch(/2 +no .*no (answer|connection) in time/);
  });

  test.each([
    ["a lost disk", { state: "forgotten", forgotten: true }, "2 of 4 replicas vote"],
    ["a full disk", { state: "disk full" }, "2 of 4 replicas vote"],
    ["no leader", { state: "synchronizing", votes: false }, "2 of 4 replicas vote"],
    [
      "too few connected peers",
      { peers: [false, false, true].map((connected) => ({ connected })) },
      "2 of 4 replicas reach enough others",
    ],
  ])("reports a quorum if one of four replicas has %s, and none if two do", async (what, trouble, why) => {
    answer = (replica) => good(replica, replica === 3 ? trouble : {});
    expect(await status()).toMatchObject({ code: 0, err: "" });
    answer = (replica) => good(replica, replica >= 2 ? trouble : {});
    const { code, err } = await status();
    const wayOut = what === "a lost disk" ? [expect.stringMatching(/lost their journals.*kv snapshot save/)] : [];
    expect([code, ...err.split("\n")]).toEqual([3, `kv: no quorum: ${why}, 3 are needed`, ...wayOut, ""]);
  });

  test("reports a replica that is not running or that answers with another replica's id", async () => {
    servers[0]?.closeAllConnections();
    await new Promise((resolve) => servers[0]?.close(resolve));
    answer = () => good(1);
    const answers = await askReplicas(file, 20_000);
    expect(answers.map(({ problem }) => problem)).toEqual(["not running", null, "is replica 1", "is replica 1"]);
  });

  test("does not count replicas of another cluster on the same ports, and exits with 3", async () => {
    answer = (replica) => good(replica, replica === 0 ? {} : { cluster: "ab".repeat(32) });
    const { code, out, err } = await status();
    expect({ code, err }).toEqual({ code: 3, err: "kv: no quorum: 1 of 4 replicas answer, 3 are needed\n" });
    expect(out).toMatch(/^n=4 f=1 quorum=3 reachable=1 /);
    expect(out).toMatch(/\n3 +no .* belongs to another cluster\n/);
    expect(JSON.parse((await status("-o", "json")).out).replicas[1]).toEqual({
      replica: 1,
      name: null,
      signKey: file.members[1]?.signKey,
      reachable: false,
      state: "belongs to another cluster",
    });
  });

  test("reports malformed and oversized responses, and escapes control characters", async () => {
    const bodies = [
      "not json",
      JSON.stringify({ replica: 1, view: "0" }),
      `"${"x".repeat(2_000_000)}"`,
      good(3, { state: "\u001b[2Jgone\n" }).body,
    ];
    answer = (replica) => ({ body: bodies[replica] ?? "" });
    const { code, out } = await status();
    expect(code).toBe(3);
    expect(out).not.toContain("\u001b");
    expect(out).toMatch(/0 +no .*sent an unexpected response/);
    expect(out).toMatch(/2 +no .*sent an oversized response/);
    expect(out).toContain("\\x1b[2Jgone\\n");
  });
});

describe("the exit code of kv status", () => {
  const level = (replica: number, extra: object = {}) => good(replica, { executed: 12, ...extra });
  const alarms = (code: string, detail = "") => ({ alarms: [{ code, detail, sinceMs: 1 }] });
  const mismatch = (confirmed: number) => ({
    ...alarms("ROOT_MISMATCH", "replica 2 has a different state than this replica after instance 10"),
    checkpoints: { newest: null, computing: false, period: 1, confirmed: { instance: confirmed, timeMs: 1 } },
  });
  const HEALTH: Record<number, string> = { 0: "ok", 5: "attention" };

  test.each([
    ["nothing to report", {}, 0, 0],
    ["a low level", alarms("LEVEL_LOW"), 0, 0],
    ["a finished repair", alarms("REPAIRED"), 0, 0],
    ["a running repair", { ...alarms("REPAIRED"), state: "forgotten" }, 0, 5],
    ["a state that a quorum confirms against another member", mismatch(10), 0, 0],
    ["a state that differs", mismatch(9), 5, 5],
    ["a low disk", alarms("DISK_LOW"), 5, 5],
    ["an alarm of a later release", alarms("NEW"), 5, 5],
    ["a log to fetch", { state: "catching up", votes: true }, 0, 5],
    ["a lag", { executed: 11 }, 0, 5],
    ["no status", { view: "x" }, 0, 5],
  ])("if one member has %s, with and without --check", async (_, extra, plain, checked) => {
    answer = (replica) => level(replica, replica === 3 ? extra : {});
    for (const [flags, expected] of [
      [[], plain],
      [["--check"], checked],
    ] as const) {
      const { code, out } = await status("-o", "json", ...flags);
      expect([code, JSON.parse(out).health]).toEqual([expected, HEALTH[expected]]);
    }
  });

  test("is 3 in a split", async () => {
    answer = (replica) => level(replica, alarms("STATE_SPLIT"));
    expect(await status()).toMatchObject({ code: 3, err: "kv: no quorum: the cluster is split\n" });
    const { code, out } = await status("--watch", "--count", "1", "-o", "json");
    expect([code, JSON.parse(out).health]).toEqual([3, "unavailable"]);
  });

  test("is 3 if --watch is interrupted before the last report of --count", async () => {
    const others = process.listeners("SIGINT");
    answer = (replica) => {
      for (const listener of process.listeners("SIGINT")) if (!others.includes(listener)) listener("SIGINT");
      return good(replica);
    };
    expect(await status("--watch", "--count", "100")).toMatchObject({ code: 3, err: expect.stringMatching(/interr/) });
    expect((await status("--watch")).code).toBe(0);
  });

  test("does not advise deleting stores that may hold lost writes", async () => {
    const disk = { journalBytes: 1, stateBytes: 1, stagingBytes: 0, asideBytes: 9, low: false };
    answer = (replica) => level(replica, { disk, ...(replica === 3 && alarms("OTHER_HISTORY")) });
    expect((await status()).out).toContain("under aside/, which may hold lost writes; keep them");
  });

  test("with --check is 0 although writes keep a member a little behind", async () => {
    const asked = [0, 0, 0, 0];
    answer = (replica) => {
      asked[replica] = (asked[replica] ?? 0) + 10;
      return good(replica, { executed: asked[replica] - replica });
    };
    expect((await status("--check")).code).toBe(0);
  });

  test("with --check --wait is 0 once the last member votes, and 5 if it does not", async () => {
    let asked = 0;
    answer = (replica) => level(replica, replica === 3 && ++asked < 5 ? { state: "recovering" } : {});
    expect(await status("--check", "--wait", "1h")).toMatchObject({ code: 0, err: "" });
    answer = (replica) => level(replica, replica === 3 ? { state: "recovering" } : {});
    const err = "kv: the cluster serves, but replica 3 does not vote (recovering)\n";
    expect(await status("--check", "--wait", "1ms")).toMatchObject({ code: 5, err });
  });
});

describe("kv status with a liar", () => {
  const lastMs = Date.parse("2027-01-01T10:00:00Z");
  const seenBy =
    (witnesses: readonly number[], kind: string, leader: number | null = null): Answer =>
    (replica) => {
      const seen = { replica: 2, signKey: file.members[2]?.signKey, kind, leader, count: 1, lastMs };
      return good(replica, { observations: witnesses.includes(replica) ? [seen] : [] });
    };

  test("names a member that f+1 replicas accuse in every format, and exits with 5", async () => {
    answer = seenBy([0, 3], "vote");
    const { code, out, err } = await status();
    expect([code, err]).toEqual([5, "kv: the cluster serves, but replica 2 is accused\n"]);
    expect(out).toMatch(/\n2 +yes .* ACCUSED\n/);
    expect(out.split("\n").slice(6, 10)).toEqual([
      expect.stringMatching(/^ACCUSED \(observed\): replica 2 accepted a batch/),
      expect.stringMatching(/^ {2}seen by replicas 0,3, last at 2027-01-01T10:00:00.000Z \(.* ago\)$/),
      expect.stringMatching(/^ {2}have its operator stop it/),
      "warning: 3 of 4 replicas vote and are not accused, so no other replica may fail",
    ]);
    const log = (await status("--watch", "--count", "1")).out;
    expect(log).toMatch(
      /Z replica 2: ACCUSED · executed.*Z ACCUSED \(observed\): replica 2 .* · seen by replicas 0,3/s,
    );
    expect(JSON.parse((await status("-o", "json")).out)).toMatchObject({
      replicas: [{}, {}, { state: "voting" }, {}],
      verdicts: [{ verdict: "observed", replica: 2, kinds: ["vote"], witnesses: [0, 3], lastMs }],
    });
  });

  test("says in every format that it could not check the answers", async () => {
    answer = (replica) => good(replica, { service: "store" });
    const out = expect.stringContaining("warning: could not check replicas 0,1,2,3 for wrong answers: cannot connect");
    expect(await status()).toMatchObject({ code: 0, out });
    expect(await status("--watch", "--count", "1")).toMatchObject({ code: 0, out });
    const { answerCheck } = JSON.parse((await status("-o", "json")).out);
    expect(answerCheck).toMatchObject({ state: "incomplete", unchecked: [0, 1, 2, 3] });
  });

  test("says that it could not check a cluster that serves without any report", async () => {
    const orders = vi.spyOn(await import("../../../../cli/cluster/follow.ts"), "orders").mockResolvedValue(true);
    answer = () => ({ code: 503, body: "" });
    const ran = await status().finally(() => orders.mockRestore());
    expect(ran).toMatchObject({ code: 0, err: expect.stringContaining("could not check for wrong answers") });
  });

  test("warns against stopping the accused while another member is down", async () => {
    answer = (replica) => (replica === 1 ? { code: 503, body: "" } : seenBy([0, 3], "vote")(replica));
    expect(await status()).toMatchObject({
      code: 5,
      out: expect.stringContaining("2 of 4 replicas vote and are not accused, but 3 are needed; bring the others back"),
    });
  });

  test("accuses nobody on one replica's word, or in a dispute", async () => {
    const { out: healthy } = await status();
    answer = seenBy([0], "vote");
    expect((await status()).out).toBe(healthy);
    answer = seenBy([1, 3], "dispute", 0);
    const [before, after] = (await status()).out.split(/^dispute: replica 2 .*replica 0.*\n.*\n {2}stop neither.*\n/m);
    expect(`${before}${after}`).toBe(healthy);
  });
});

describe("kv status with a recovering replica", () => {
  const recovering = {
    state: "transferring",
    recovery: {
      phase: "checkpoint",
      donor: 1,
      sources: [0, 2],
      instance: 500,
      bytes: 43 * 1024 * 1024,
      bytesTotal: 100 * 1024 * 1024,
      bytesPerSecond: 3.5 * 1024 * 1024,
      secondsLeft: 16.3,
      startedMs: 1,
    },
    alarms: [{ code: "ROOT_MISMATCH", detail: "replica 2\u001b[2J", sinceMs: Date.now() }],
    checkpoints: {
      newest: { instance: 480, root: "ab".repeat(32), bytes: 9, chunks: 1 },
      computing: true,
      period: 100,
    },
    log: { first: 401, last: 512, bytes: 1_000 },
    disk: { journalBytes: 1 * MIB, stateBytes: 2 * MIB, stagingBytes: 4 * MIB, asideBytes: 8 * MIB, low: true },
  };
  const progress =
    "replica 3: checkpoint · 43% · 43.0 MiB of 100.0 MiB · 3.5 MiB/s · 16.3 s left · instance 500 · checkpoint from 1 · log from 0,2";

  beforeEach(() => {
    answer = (replica) => good(replica, replica === 3 ? recovering : {});
  });

  test("shows the state, transfer progress and alarms, with more columns under -o table", async () => {
    const { out } = await status();
    expect(out).toMatch(/\n3 .* transferring 43%\n/);
    expect(out).toContain(`\n${progress}\n`);
    expect(out).toMatch(/\nreplica 3: ALARM ROOT_MISMATCH: replica 2\\x1b\[2J \(for [^)]+\)\n$/);
    const wide = (await status("-o", "table")).out.split("\n");
    expect(wide[1]).toMatch(/LAG +CHECKPOINT +LOG +DISK +WATCHES +STATE$/);
    expect(wide[5]).toMatch(/ 480\+ +401-512 +15\.0 MiB low +- +transferring 43%$/);
    expect(wide[2]).toMatch(/ - +- +- +- +voting$/);
    const { replicas } = JSON.parse((await status("-o", "json")).out);
    expect(replicas[3]).toMatchObject(recovering);
    expect(replicas[0]).not.toHaveProperty("recovery");
  });

  test("--watch prints log lines, or redraws the table on a terminal, and stops after --count", async () => {
    const often = ["--watch", "--interval", "100ms", "--count", "2"];
    const watch = ["status", "--cluster", folder.in("c/cluster.json"), "--timeout", "20s", ...often];
    const log = await kv(watch);
    expect(log).toMatchObject({ code: 5, err: "kv: the cluster serves, but replica 3 has the alarm ROOT_MISMATCH\n" });
    const lines = log.out.trimEnd().split("\n");
    expect(lines).toHaveLength(10);
    expect(lines[0]).toMatch(/^\d{4}-\S+Z replica 0: voting · executed 12 · lag 0$/);
    expect(lines[8]).toContain(progress.replace("replica 3: ", " · "));
    const drawn = await kv(watch, { terminal: true });
    expect(drawn.out.split("\x1b[H\x1b[J")).toHaveLength(3);
    expect(
      (await kv([...watch, "-o", "json"])).out
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line).n),
    ).toEqual([4, 4]);
    answer = () => "silence";
    const dead = await kv([...watch, "--timeout", "50ms"]);
    expect(dead).toMatchObject({ code: 3, err: "kv: no quorum: 0 of 4 replicas answer, 3 are needed\n" });
  });

  test("--watch exits with 0 on Ctrl-C and removes its signal listener", async () => {
    const before = process.listenerCount("SIGINT");
    const running = status("--watch", "--interval", "1h");
    await vi.waitFor(() => expect(process.listenerCount("SIGINT")).toBe(before + 1), { timeout: 20_000 });
    process.emit("SIGINT");
    expect((await running).code).toBe(0);
    expect(process.listenerCount("SIGINT")).toBe(before);
  });

  test("rejects --count without --watch, and an --interval below 100 ms", async () => {
    expect(await status("--count", "2")).toMatchObject({ code: 2, out: "" });
    expect(await status("--watch", "--interval", "10ms")).toMatchObject({
      code: 2,
      err: expect.stringContaining("at least 100ms"),
    });
  });
});

test("kv status still prints its table and JSON when no replica answers", () => {
  const replicas = [{ replica: 0, host: "h", adminPort: 1, status: null, problem: "not running" }];
  const cluster = { mode: "bft" as const, n: 1, f: 0, quorum: 1, rotation: 0, reachable: 0, replicas };
  expect(statusTable(cluster)).toContain("not running\n");
  expect(JSON.parse(statusJson(cluster)).replicas).toEqual([
    { replica: 0, name: null, reachable: false, state: "not running" },
  ]);
});

test("kv status puts an IPv6 host in brackets in the URL of a replica's admin port", () => {
  expect(adminUrl({ host: "::1", adminPort: 7002 }, "/status")).toBe("http://[::1]:7002/status");
});

describe("startup checks of kv dev", () => {
  test("the port check (firstTaken) returns the first port that is in use", async () => {
    const [member] = file.members;
    const taken = { host: "127.0.0.1", port: member?.adminPort ?? 0 };
    expect(await firstTaken([{ host: "127.0.0.1", port: 0 }, taken])).toEqual({ ...taken, code: "EADDRINUSE" });
    expect(await firstTaken([{ host: "127.0.0.1", port: 0 }])).toBeNull();
    expect(addressesOf(file.members)).toHaveLength(12);
  });

  test("kv dev reports a port in use and exits with 2", async () => {
    const { code, err } = await kv(["dev", "--dir", folder.in("c")]);
    expect(code).toBe(2);
    expect(err).toMatch(/^kv: port \d+ on 127\.0\.0\.1 is in use; [^\n]+\n$/);
  });

  test("kv dev refuses to change the size or fault model of an existing cluster", async () => {
    const { code, err } = await kv(["dev", "--dir", folder.in("c"), "--replicas", "7"]);
    expect(code).toBe(2);
    expect(err).toMatch(/holds a cluster of 4 replicas, not 7/);
    const other = await kv(["dev", "--dir", folder.in("c"), "--fault-model", "malicious"]);
    expect(other.code).toBe(2);
    expect(other.err).toMatch(/holds a cluster with the plain fault model/);
  });
});
