// Tier: slow-unit
/** `kv init`: the layout, the modes, and that a failure leaves nothing behind. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { clientIdOf, parseKeyFile } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { type ClusterFile, clusterOf, parseClusterFile } from "../../../../protocol/membership/cluster.ts";
import { ROTATION_DEFAULT } from "../../../../protocol/ordering/view.ts";
import { loadServerConfig } from "../../../../server/config.ts";
import { readFoundingUpgrades } from "../../../../server/process/founding-upgrades.ts";
import { folderPerTest, kv } from "../streams.ts";

const folder = folderPerTest();

const mode = (path: string): string => (statSync(path).mode & 0o777).toString(8);

describe("kv init", () => {
  test("writes all files with the correct permissions, and replica configurations that load", async () => {
    const dir = folder.in("cluster");
    const { code, out, err } = await kv(["init", "--replicas", "7", "--dir", dir, "--base-port", "7200"]);
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect(out).toContain(`created ${dir}: n=7 f=2 quorum=5 mode=bft\n`);
    expect(mode(dir)).toBe("700");
    for (const key of ["admin.key", "client.key"]) expect(mode(join(dir, key))).toBe("600");
    for (let replica = 0; replica < 7; replica++) {
      const home = join(dir, `replica-${replica}`);
      expect([mode(home), mode(join(home, "replica.key")), mode(join(home, "data"))]).toEqual(["700", "600", "700"]);
      expect(readdirSync(join(home, "data")).length).toBeGreaterThan(0);
      const config = loadServerConfig(join(home, "node.yaml"), { env: {} });
      expect(config.dataDir).toBe(join(home, "data"));
      const { clientPort, peerPort, adminPort } = config.listen;
      expect([clientPort, peerPort, adminPort]).toEqual([0, 1, 2].map((at) => 7200 + 10 * replica + at));
      expect(config.cluster.view).toMatchObject({ n: 7, f: 2, quorum: 5 });
    }
    expect(readdirSync(folder.path)).toEqual(["cluster"]);
  });

  test.each([
    ["the newest protocol level by default", { asked: [], levels: LEVEL_NEWEST }],
    ["protocol level 1 with --level 1", { asked: ["--level", "1"], levels: 1 }],
    ["protocol level 0 with --level 0", { asked: ["--level", "0"], levels: 0 }],
  ])("prepares a new cluster to start at %s", async (_, { asked, levels }) => {
    const dir = folder.in("cluster");
    expect((await kv(["init", "--dir", dir, ...asked])).code).toBe(0);
    const { cluster, dataDir } = loadServerConfig(join(dir, "replica-3", "node.yaml"), { env: {} });
    expect(readFoundingUpgrades(nodeCrypto, dataDir, cluster)).toHaveLength(levels);
  });

  test("with --mode cft defaults to three replicas and uses majority quorums", async () => {
    const dir = folder.in("crash");
    const { code, out } = await kv(["init", "--mode", "cft", "--dir", dir]);
    expect({ code, created: out.split("\n")[0] }).toEqual({
      code: 0,
      created: `created ${dir}: n=3 f=1 quorum=2 mode=cft`,
    });
    const config = loadServerConfig(join(dir, "replica-2", "node.yaml"), { env: {} });
    expect(config.cluster.view).toMatchObject({ mode: "cft", n: 3, f: 1, quorum: 2 });
    const five = await kv(["init", "--mode", "cft", "--replicas", "5", "--dir", folder.in("five"), "-o", "json"]);
    expect(JSON.parse(five.out)).toMatchObject({ mode: "cft", replicas: 5, f: 2, quorum: 3 });
    const two = await kv(["init", "--mode", "cft", "--replicas", "2", "--dir", folder.in("two")]);
    expect(two).toMatchObject({ code: 0, err: expect.stringContaining("use --replicas 3 or more") });
    expect(await kv(["init", "--mode", "raft", "--dir", folder.in("none")])).toMatchObject({ code: 2 });
  });

  test("prints the fault model and leader rotation period when --fault-model malicious is given", async () => {
    const dir = folder.in("wary");
    const { out } = await kv(["init", "--dir", dir, "--fault-model", "malicious"]);
    expect(out).toContain(`created ${dir}: n=4 f=1 quorum=3 mode=bft fault-model=malicious rotation=1000\n`);
  });

  test("fixes the mode: kv dev --mode bft refuses a cluster that was created with --mode cft", async () => {
    const dir = folder.in("there");
    await kv(["init", "--mode", "cft", "--dir", dir]);
    const { code, err } = await kv(["dev", "--mode", "bft", "--dir", dir]);
    expect({ code, err }).toMatchObject({ code: 2, err: expect.stringContaining("a cluster in cft mode, not bft") });
  });

  test("writes hosts, listed clients and --signed-requests to the cluster file", async () => {
    const dir = folder.in("c");
    const hosts = ["10.0.0.1", "db-2.example", "::1", "10.0.0.4"];
    const { code } = await kv([
      "init",
      "--dir",
      dir,
      "--host",
      hosts.join(","),
      "--clients",
      "listed",
      "--signed-requests",
    ]);
    expect(code).toBe(0);
    const file = parseClusterFile(readFileSync(join(dir, "cluster.json"), "utf8"), "cluster.json");
    expect(file.members.map(({ host }) => host)).toEqual(hosts);
    expect(file.signedRequests).toBe(true);
    const { identity } = parseKeyFile(readFileSync(join(dir, "client.key"), "utf8"), "client.key");
    expect(file.clients).toEqual([hex(clientIdOf(nodeCrypto, identity))]);
    const id = await kv(["id", "--cluster", join(dir, "cluster.json")]);
    expect({ ...id, out: id.out.split("\n")[0] }).toEqual({ code: 0, out: `id   ${String(file.clients)}`, err: "" });
    const admin = parseKeyFile(readFileSync(join(dir, "admin.key"), "utf8"), "admin.key");
    expect([admin.role, hex(admin.identity.signKey)]).toEqual(["admin", file.administrators[0]]);
  });

  test.each([
    [
      "signed requests and the default leader rotation for --fault-model malicious",
      ["--fault-model", "malicious"],
      { faultModel: "malicious", rotation: ROTATION_DEFAULT, signedRequests: true },
    ],
    [
      "signed requests and the given leader rotation for --fault-model malicious --rotation 5",
      ["--fault-model", "malicious", "--rotation", "5"],
      { faultModel: "malicious", rotation: 5, signedRequests: true },
    ],
    [
      "neither signed requests nor leader rotation for --fault-model plain",
      ["--fault-model", "plain"],
      { signedRequests: false },
    ],
  ])("writes a cluster file with %s", async (_, flags, expected) => {
    const dir = folder.in("c");
    expect((await kv(["init", "--dir", dir, ...flags])).code).toBe(0);
    const file = parseClusterFile(readFileSync(join(dir, "cluster.json"), "utf8"), "cluster.json");
    const { faultModel, rotation, signedRequests } = file;
    expect({ faultModel, rotation, signedRequests }).toEqual({
      faultModel: undefined,
      rotation: undefined,
      ...expected,
    });
    expect(clusterOf(nodeCrypto, file).view.faultModel).toBe(file.faultModel ?? "plain");
  });

  test("generates a distinct id for each cluster, and distinct secrets for each key file", async () => {
    for (const name of ["a", "b"]) await kv(["init", "--dir", folder.in(name), "--replicas", "1"]);
    const [a, b] = ["a", "b"].map((name) => readFileSync(folder.in(`${name}/cluster.json`), "utf8"));
    const ids = [a, b].map((text) => clusterOf(nodeCrypto, parseClusterFile(text ?? "", "")).id);
    expect(ids[0]).not.toBe(ids[1]);
    const secrets = ["a", "b"].flatMap((name) =>
      ["admin.key", "client.key", "replica-0/replica.key"].flatMap((file) => {
        const { identity } = parseKeyFile(readFileSync(folder.in(`${name}/${file}`), "utf8"), file);
        return [hex(identity.signSeed), hex(identity.boxSecret)];
      }),
    );
    expect(new Set(secrets).size).toBe(12);
  });

  test("accepts fewer than four replicas, with a warning that no fault is tolerated", async () => {
    const { code, out, err } = await kv(["init", "--dir", folder.in("c"), "--replicas", "3", "-o", "json"]);
    expect(code).toBe(0);
    expect(JSON.parse(out)).toMatchObject({ replicas: 3, f: 0, quorum: 2 });
    expect(err).toMatch(/^kv: warning: 3 replicas cannot tolerate any faults \(f=0\).*\n$/);
  });

  test("refuses a non-empty directory without touching it, but accepts one with only lost+found", async () => {
    const dir = folder.in("taken");
    mkdirSync(join(dir, "lost+found"), { recursive: true });
    writeFileSync(join(dir, "precious"), "x");
    const { code, out, err } = await kv(["init", "--dir", dir]);
    expect({ code, out }).toEqual({ code: 2, out: "" });
    expect(err).toMatch(/^kv: .*taken already exists; .*\n$/);
    expect(readdirSync(dir)).toEqual(["lost+found", "precious"]);
    expect(readdirSync(folder.path)).toEqual(["taken"]);
    rmSync(join(dir, "precious"));
    expect((await kv(["init", "--dir", dir])).code).toBe(0);
    const replicas = [0, 1, 2, 3].map((id) => `replica-${id}`);
    expect(readdirSync(dir)).toEqual(["admin.key", "client.key", "cluster.json", "lost+found", ...replicas]);
  });

  test.each([
    ["zero replicas", ["--replicas", "0"], /integer from 1 to 64/],
    [
      "a base port that would need ports above 65535",
      ["--base-port", "65510"],
      /would need port 65542; for 4 replicas the maximum is 65503/,
    ],
    ["two hosts for four replicas", ["--host", "a,b"], /names 2 hosts for 4 replicas/],
    [
      "--same-ports with a repeated host",
      ["--same-ports", "--host", "a,b,c,A"],
      /--same-ports needs a separate host for each replica/,
    ],
    ["a host name with a space", ["--host", "a b"], /"a b" is not a host name or address: it contains a space/],
    [
      "a host with a port",
      ["--host", "127.0.0.1:24100"],
      /specify only 127\.0\.0\.1; the port 24100 is set separately/,
    ],
    ["a URL as a host", ["--host", "h1,h2,h3,http://h4"], /specify only the host/],
    ["an unknown value of --clients", ["--clients", "some"], /choices are open, listed/],
    ["an unknown fault model", ["--fault-model", "kind"], /choices are plain, malicious/],
    ["--rotation without --fault-model malicious", ["--rotation", "5"], /only with --fault-model malicious/],
    ["a leader rotation period of 0", ["--fault-model", "malicious", "--rotation", "0"], /integer from 1/],
  ])("rejects %s and creates no files", async (_, flags, reason) => {
    const { code, out, err } = await kv(["init", "--dir", folder.in("c"), ...flags]);
    expect({ code, out }).toEqual({ code: 2, out: "" });
    expect(err).toMatch(reason);
    expect(err.trimEnd()).not.toContain("\n");
    expect(existsSync(folder.in("c"))).toBe(false);
    expect(readdirSync(folder.path)).toEqual([]);
  });

  test("strips spaces around hosts and brackets around IPv6 addresses", async () => {
    const { code } = await kv(["init", "--dir", folder.in("c"), "--host", "10.0.0.1 , h2,[::1], ::2"]);
    expect(code).toBe(0);
    const { members } = JSON.parse(readFileSync(folder.in("c/cluster.json"), "utf8")) as ClusterFile;
    expect(members.map(({ host }) => host)).toEqual(["10.0.0.1", "h2", "::1", "::2"]);
  });

  test("accepts the highest base port at which all ports still fit", async () => {
    expect((await kv(["init", "--dir", folder.in("c"), "--base-port", "65503"])).code).toBe(0);
  });
});
