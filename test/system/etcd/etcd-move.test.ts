// Tier: external
/**
 * Moving from a real etcd (docs/guides/coming-from-etcd.md, "Move the data"). The tests need the programs `etcd` and
 * `etcdctl`.
 */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Etcd3 } from "etcd3";
import { expect, onTestFinished, test } from "vitest";
import { ANY_SIZE, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import {
  connectEtcd3,
  ETCDCTL_MISSING,
  etcdctl,
  issueCertificate,
  startApiServer,
} from "../../support/etcd-api-server.ts";
import { eventually } from "../../support/eventually.ts";
import { freeBasePort } from "../../support/ports.ts";
import { type Ended, Program } from "../../support/programs.ts";
import { searched } from "../../support/soak.ts";

const KEYS = searched(100_000, 3_000);
const TEST_MS_MAX = 400_000;
const MISSING =
  spawnSync("etcd", ["--version"]).status === 0 ? ETCDCTL_MISSING : "etcd is not installed (Debian: etcd-server)";

const HAS_V2 = /Version: 3\.[0-5]\./.test(String(spawnSync("etcd", ["--version"]).stdout));

async function ended(name: string, args: readonly string[]): Promise<Ended> {
  const program = new Program(name, args);
  return { ...(await program.exited), stdout: program.stdout, stderr: program.stderr };
}

async function freeAddress(): Promise<string> {
  return `127.0.0.1:${await freeBasePort()}`;
}

/** Starts an etcd with one member. `tls` is the certificate of etcd, of its clients, and their authority. */
async function startEtcd({
  data = join(temporaryFolder(), "data"),
  v2 = false,
  tls = null as { cert: string; key: string } | null,
} = {}) {
  const url = `${tls ? "https" : "http"}://${await freeAddress()}`;
  const peer = `http://${await freeAddress()}`;
  const program = new Program("etcd", [
    ...["--data-dir", data, "--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer],
    ...(v2 ? ["--enable-v2"] : []),
    ...(tls
      ? ["--cert-file", tls.cert, "--key-file", tls.key, "--trusted-ca-file", tls.cert, "--client-cert-auth"]
      : []),
  ]);
  onTestFinished(async () => void (await program.kill("SIGKILL")));
  const options = ["--endpoints", url, ...(tls ? ["--cacert", tls.cert, "--cert", tls.cert, "--key", tls.key] : [])];
  const ctl = (...args: string[]) => ended("etcdctl", [...options, ...args]);
  await eventually(async () => (await ctl("endpoint", "health")).code === 0, { what: () => `etcd: ${program.stderr}` });
  return { url, ctl, options };
}

test(
  "kv import --from-etcd migrates keys and leases over TLS while etcd has a lock holder and a watcher",
  async ({ skip }) => {
    skip(MISSING !== null, MISSING ?? "");
    const folder = temporaryFolder();
    const tls = { cert: join(folder, "cert.pem"), key: join(folder, "key.pem") };
    issueCertificate(tls, "root");
    const { url, ctl, options } = await startEtcd({ tls });
    const [cert, privateKey] = [readFileSync(tls.cert), readFileSync(tls.key)];
    const credentials = { rootCertificate: cert, certChain: cert, privateKey };
    const old = new Etcd3({ hosts: url, credentials, grpcOptions: { "grpc.ssl_target_name_override": "root" } });
    onTestFinished(() => old.close());
    const put = (at: number) => ({
      request_put: { key: Buffer.from(`data/${at}`), value: Buffer.alloc(100, `${at} `) },
    });
    for (let at = 0; at < KEYS; at += 125)
      await old.kv.txn({ success: Array.from({ length: 125 }, (_, next) => put(at + next)) });
    await old.put(Buffer.of(0, 255)).value(Buffer.alloc(1_500_000, 254));

    const running = (args: readonly string[]): Program => {
      const program = new Program("etcdctl", args);
      onTestFinished(async () => void (await program.kill("SIGKILL")));
      return program;
    };
    const lockKey = await running([...options, "lock", "jobs", "--ttl", "10"]).line(
      (line) => line.startsWith("jobs/"),
      60_000,
    );
    const { header } = await old.put("config").value("old");
    const watcher = running([...options, "watch", "config", "--rev", header.revision]);
    await watcher.line((line) => line === "old", 60_000);

    const cluster = await TestCluster.start(ANY_SIZE);
    const apiServer = await startApiServer(cluster);
    const moved = connectEtcd3(apiServer);
    const from = ["--timeout", "60s", "import", "--from-etcd", url];
    expect((await cluster.kv(from)).stderr).toContain("--etcd-cacert");
    expect((await cluster.kv([...from, "--etcd-cacert", tls.cert])).stderr).toContain("--etcd-cert");
    const files = ["--etcd-cacert", tls.cert, "--etcd-cert", tls.cert, "--etcd-key", tls.key];
    const { code, stdout, stderr } = await cluster.kv([...from, ...files, "-o", "json"], { timeoutMs: TEST_MS_MAX });
    expect(code, stderr).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      imported: KEYS + 3,
      equal: KEYS + 3,
      leases: 1,
      etcdRevision: header.revision,
    });

    // The holder can renew its lease at the new address. It does so only once, and then the next program gets the lock.
    const lease = lockKey.slice("jobs/".length);
    expect((await etcdctl(apiServer, ["lease", "keep-alive", "--once", lease])).stdout).toContain("TTL(10)");
    expect(await moved.getAll().prefix("jobs/").keys()).toEqual([lockKey]);
    expect((await etcdctl(apiServer, ["lock", "jobs", "true"])).code).toBe(0);
    expect((await ctl("get", lockKey, "--keys-only")).stdout).toContain(lockKey);

    // The watcher continues after its last change, is told COMPACTED, reads again, and misses nothing from then on.
    const continued = await etcdctl(apiServer, ["watch", "config", "--rev", String(Number(header.revision) + 1)]);
    expect(continued.stderr).toContain("required revision has been compacted");
    const read = await moved.get("config").exec();
    expect(read.kvs[0]?.value.toString()).toBe("old");
    await moved.put("config").value("new");
    const again = running([
      "--endpoints",
      apiServer.address,
      "watch",
      "config",
      "--rev",
      String(Number(read.header.revision) + 1),
    ]);
    await again.line((line) => line === "new", 60_000);

    expect(await moved.getAll().prefix("data/").count()).toBe(KEYS);
    expect(await moved.get(`data/${KEYS - 1}`).buffer()).toEqual(put(KEYS - 1).request_put.value);
    expect((await cluster.kv(["import", "--from-etcd", apiServer.address])).stderr).toContain("served by kv etcd");
  },
  TEST_MS_MAX,
);

test("kv import migrates data from etcdctl's JSON output, a restored etcd snapshot, and an etcd with authentication", async ({
  skip,
}) => {
  skip(MISSING !== null, MISSING ?? "");
  const { url, ctl } = await startEtcd({ v2: HAS_V2 });
  const lease = /lease (\w+)/.exec((await ctl("lease", "grant", "600")).stdout)?.[1] ?? "";
  for (const args of [
    ["a/1", "1"],
    ["b/1", "2"],
    ["a/leased", "3", "--lease", lease],
  ])
    await ctl("put", ...args);
  const cluster = await TestCluster.start({ replicas: 1 });
  const stdin = (await ctl("get", "", "--prefix", "-w", "json")).stdout;
  const stderr = expect.stringContaining("(a/leased)");
  expect(await cluster.kv(["import", "-"], { stdin })).toMatchObject({ code: 2, stderr });
  expect(await cluster.kv(["import", "-", "--leased-keys", "skip"], { stdin })).toMatchObject({ code: 0, stderr });
  expect((await cluster.kv(["range"])).stdout).toBe("a/1\t1\nb/1\t2\n");

  const snapshot = join(temporaryFolder(), "snapshot.db");
  await ctl("snapshot", "save", snapshot);
  expect(await cluster.kv(["import", snapshot])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("snapshot restore"),
  });
  const data = join(temporaryFolder(), "restored");
  const restorer = spawnSync("etcdutl", ["version"]).status === 0 ? "etcdutl" : "etcdctl";
  expect((await ended(restorer, ["snapshot", "restore", snapshot, "--data-dir", data])).code).toBe(0);
  const restored = await cluster.kv(["import", "--from-etcd", (await startEtcd({ data })).url]);
  expect(restored.stdout, restored.stderr).toContain("compared 3 keys");

  if (HAS_V2) await fetch(`${url}/v2/keys/service/leader?value=one`, { method: "PUT" });
  expect((await cluster.kv(["import", "--from-etcd", url])).code).toBe(HAS_V2 ? 4 : 0);
  const second = await cluster.kv(["import", "--from-etcd", `${await freeAddress()},${url}`, "--allow-incomplete"]);
  expect(second.stdout, second.stderr).toContain("compared 3 keys");
  expect(second.stderr.includes("(/service)")).toBe(HAS_V2);

  for (const line of ["user add root:secret", "user grant-role root root", "auth enable"])
    await ctl(...line.split(" "));
  const from = ["import", "--from-etcd", url, "--prefix", "a/"];
  expect(await cluster.kv(from)).toMatchObject({ code: 4, stderr: expect.stringContaining("--etcd-user") });
  expect((await cluster.kv([...from, "--etcd-user", "root:secret"])).stdout).toContain("compared 2 keys");
  const nobody = await cluster.kv(["import", "--from-etcd", await freeAddress()]);
  expect(nobody).toMatchObject({ code: 3, stderr: expect.stringContaining("is etcd running there") });
});
