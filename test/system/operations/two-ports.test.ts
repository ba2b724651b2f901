// Tier: external
/** `kv` and real replicas whose admin ports it cannot reach (protocol section 2, "Sealed requests"). */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { MemberRequests } from "../../../admin/members/member-requests.ts";
import { systemClock } from "../../../client/base/clock.ts";
import { wsTransport } from "../../../client/transports/transport-ws.ts";
import { type Identity, parseKeyFile } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import type { Member } from "../../../protocol/ordering/view.ts";
import { PROXY_WORKS, TestCluster } from "../../support/cluster.ts";
import { connectEtcd3, startApiServer } from "../../support/etcd-api-server.ts";
import { eventually } from "../../support/eventually.ts";
import { change, prepared } from "../../support/joining.ts";
import { freeBasePort } from "../../support/ports.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { LAST_RELEASE, MISSING, SKIPPED } from "../../support/released-package.ts";

/** The cluster file names 127.0.0.1. */
const HIDDEN = { QUORATE_LISTEN_ADMIN_HOST: "127.0.0.2" };
const PATHS = ["/status", "/metrics", "/cluster.json", "/snapshot/offer", "/governance/names"];

async function output(cluster: TestCluster, args: readonly string[], program?: URL): Promise<string> {
  const options = { timeoutMs: 120_000, ...(program ? { program } : {}) };
  const { code, stdout, stderr } = await cluster.kv([...args, "--timeout", "60s"], options);
  expect(code, `kv ${args.join(" ")}: ${stdout}${stderr}`).toBe(0);
  return stdout + stderr;
}

/** The status of each answer of replica 0, or the cause of the problem. */
async function answersTo(cluster: TestCluster, identity: Identity): Promise<(number | string)[]> {
  const { id, view } = clusterOf(nodeCrypto, cluster.file);
  const parts = { crypto: nodeCrypto, transport: wsTransport, clock: systemClock() };
  const requests = new MemberRequests({ ...parts, cluster: id, identity });
  const ask = (path: string) => requests.ask(view.members[0] as Member, { path, timeoutMs: 30_000, bytesMax: 2 ** 20 });
  const answers = await Promise.all(PATHS.map(ask));
  requests.close();
  return answers.map((answer) => (answer.problem === null ? answer.status : answer.cause));
}

test.skipIf(!PROXY_WORKS)(
  "status, backup, join and recovery work without the admin port, and a removed member's key is rejected",
  async () => {
    vi.stubEnv("QUORATE_LISTEN_ADMIN_HOST", HIDDEN.QUORATE_LISTEN_ADMIN_HOST);
    onTestFinished(() => void vi.unstubAllEnvs());
    const cluster = await TestCluster.create({ clients: "listed" });
    await cluster.launchAll();
    await expect(cluster.http(0, "/livez")).rejects.toThrow();
    const kv = (...args: string[]) => output(cluster, args);

    await (await cluster.connectBytes()).put("large", new Uint8Array(1_000_000));
    expect(await kv("status")).toContain("reachable=4");
    expect(await kv("status", "--identity", join(cluster.directory, "admin.key"))).toContain("reachable=4");
    expect(await kv("view", "upgrade", "--yes")).toContain("is already active");
    const file = join(cluster.folder, "saved.qsnap");
    expect(JSON.parse(await kv("snapshot", "save", file, "-o", "json"))).toMatchObject({ file });
    await kv("snapshot", "verify", file);
    const etcd = await connectEtcd3(await startApiServer(cluster)).maintenance.status();
    expect(Number(etcd.dbSize)).toBeGreaterThan(0);

    const third = parseKeyFile(readFileSync(join(cluster.home(3), "replica.key"), "utf8"), "replica.key").identity;
    expect((await answersTo(cluster, third)).slice(0, 4)).toEqual([200, 200, 200, 401]);
    const { folder } = await prepared(cluster, 4);
    await change(cluster, ["replace", "3", join(folder, "join.json")]);
    await eventually(async () => expect(await answersTo(cluster, third)).toEqual(PATHS.map(() => "refused")));

    await cluster.kill(2, "SIGTERM");
    const { clientPort, adminPort } = cluster.member(2);
    expect(await kv("status")).toContain(`client port ${clientPort}: closed; admin port ${adminPort}: closed\n`);
    // It asks the others with the replica's key, and would warn if they gave no status.
    const recover = ["recover", "--replica", "2", "--yes"];
    expect(await kv(...recover)).not.toContain("warning");
  },
  300_000,
);

test.skipIf(MISSING !== null || !PROXY_WORKS)(
  `kv status and kv snapshot save, of the last and of the current release, work on a mixed-version cluster${SKIPPED}`,
  async () => {
    const released = releasedPrograms(LAST_RELEASE);
    const sizes = { mode: "bft", replicas: 4, basePort: await freeBasePort(4), checkpointPeriod: 1_000 } as const;
    const cluster = await clusterMadeBy(released, sizes);
    const starts = [{ program: released.server }, { program: released.server }, {}, { env: HIDDEN }];
    await Promise.all(starts.map((options, id) => cluster.startOne(id, options)));
    await output(cluster, ["put", "k", "v"]);

    expect(await output(cluster, ["status"])).toContain("reachable=4");
    await output(cluster, ["snapshot", "save", join(cluster.folder, "new.qsnap")]);
    expect(await output(cluster, ["status"], released.kv)).toContain("reachable=4");
    await output(cluster, ["snapshot", "save", join(cluster.folder, "old.qsnap")], released.kv);
    // An old replica would count an unknown frame as a fault.
    expect((await cluster.faults(0)).filter(({ source }) => source === "gateway")).toEqual([]);
  },
  300_000,
);
