// Tier: etcd, soak only
/**
 * Runs the traffic and validators of etcd's robustness framework against `kv etcd` during faults. Real etcd is the
 * control.
 */
import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { FAILOVER, TestCluster, temporaryFolder } from "../support/cluster.ts";
import { startApiServer } from "../support/etcd-api-server.ts";
import { eventually } from "../support/eventually.ts";
import { freeBasePort } from "../support/ports.ts";
import { Program } from "../support/programs.ts";
import { SEARCH_MS_MAX } from "../support/soak.ts";

const SOURCES = fileURLToPath(new URL("etcd-robustness", import.meta.url));
const TRAFFICS = ["put-delete-lease", "kubernetes", "kubernetes-create-delete"];
const REVISIONS_PER_PHASE = 100;
const WAIT_MS = 120_000;
const programs = temporaryFolder(afterAll);

interface EtcdStatus {
  readonly header?: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
}

interface System {
  readonly endpoints: readonly string[];
  revision(): Promise<number>;
  /** Each starts a fault, and returns the function that ends it. */
  readonly faults: readonly (() => Promise<() => Promise<unknown>>)[];
}

async function quorate(): Promise<System> {
  const cluster = await TestCluster.start(FAILOVER);
  const base = await freeBasePort();
  const gateway = (id: number) => startApiServer(cluster, base + id);
  // One after another: gateways that start together on an empty cluster each create a revision.
  const gateways = [await gateway(0), await gateway(1), await gateway(2)] as const;
  const kv = await cluster.connect();
  return {
    endpoints: gateways.map(({ address }) => address),
    revision: async () => Number((await kv.historyState()).revision),
    faults: [
      async () => {
        const { leader } = await cluster.leadership();
        await cluster.kill(leader);
        return () => cluster.startOne(leader).then(() => cluster.isBack(leader));
      },
      async () => {
        const { leader } = await cluster.leadership();
        cluster.signal(leader, "SIGSTOP");
        return async () => {
          cluster.signal(leader, "SIGCONT");
          await cluster.isBack(leader);
        };
      },
      async () => {
        await gateways[1].program.kill("SIGKILL");
        return () => gateway(1);
      },
    ],
  };
}

async function etcd(): Promise<System> {
  const [folder, base, ids] = [temporaryFolder(), await freeBasePort(), [0, 1, 2]];
  const client = (id: number) => `http://127.0.0.1:${base + id}`;
  const peer = (id: number) => `http://127.0.0.1:${base + 3 + id}`;
  const members: Program[] = [];
  const start = (id: number) => {
    const member = new Program(join(programs, "etcd"), [
      ...["--name", `m${id}`, "--data-dir", join(folder, `m${id}`), "--log-level", "error"],
      ...["--listen-client-urls", client(id), "--advertise-client-urls", client(id)],
      ...["--listen-peer-urls", peer(id), "--initial-advertise-peer-urls", peer(id)],
      ...["--initial-cluster", ids.map((other) => `m${other}=${peer(other)}`).join(",")],
    ]);
    members[id] = member;
  };
  onTestFinished(async () => void (await Promise.all(members.map((member) => member.kill("SIGKILL")))));
  const status = (id: number) =>
    fetch(`${client(id)}/v3/maintenance/status`, { method: "POST", body: "{}", signal: AbortSignal.timeout(1_000) })
      .then((answer) => answer.json() as Promise<EtcdStatus>)
      .catch(() => null);
  const statuses = () => Promise.all(ids.map(status));
  const leader = () =>
    eventually(async () => {
      const all = await statuses();
      const id = all.findIndex((one) => one?.leader && one.leader === one.header?.member_id);
      return id >= 0 && all.every((one) => one?.leader === all[id]?.leader) && id;
    });
  const killed = async (id: number) => {
    await members[id]?.kill("SIGKILL");
    return () => {
      start(id);
      return leader();
    };
  };
  ids.forEach(start);
  await leader();
  return {
    endpoints: ids.map(client),
    revision: async () => Math.max(...(await statuses()).map((one) => Number(one?.header?.revision ?? 0))),
    faults: [
      async () => killed(await leader()),
      async () => {
        const paused = members[await leader()];
        paused?.signal("SIGSTOP");
        return () => {
          paused?.signal("SIGCONT");
          return leader();
        };
      },
      async () => killed(((await leader()) + 1) % ids.length),
    ],
  };
}

describe.skipIf(spawnSync("go", ["version"]).status !== 0)("etcd's robustness framework (needs Go)", () => {
  beforeAll(async () => {
    const go = (...args: string[]) => promisify(execFile)("go", args, { cwd: SOURCES });
    await go("build", "-buildvcs=false", "-o", join(programs, "robustness"), ".");
    await go("build", "-buildvcs=false", "-o", join(programs, "etcd"), "go.etcd.io/etcd/server/v3");
  }, SEARCH_MS_MAX);

  test.for(TRAFFICS.flatMap((traffic) => [quorate, etcd].map((start) => ({ traffic, start, name: start.name }))))(
    "$name passes all validators under $traffic traffic while members are killed and paused",
    { timeout: SEARCH_MS_MAX },
    async ({ traffic, start }) => {
      const system = await start();
      const framework = new Program(join(programs, "robustness"), [traffic, ...system.endpoints]);
      onTestFinished(async () => void (await framework.kill("SIGKILL")));
      await framework.line((line) => line === "running", WAIT_MS);
      const progress = async () => {
        const target = (await system.revision()) + REVISIONS_PER_PHASE;
        await eventually(async () => (await system.revision()) >= target, { timeoutMs: WAIT_MS });
      };

      await progress();
      for (const fault of system.faults) {
        const end = await fault();
        await progress();
        await end();
        await progress();
      }
      framework.input("");

      expect(await framework.exited, framework.stderr).toMatchObject({ code: 0 });
      const verdict = JSON.parse(framework.stdout.trimEnd().split("\n").at(-1) ?? "");
      const passed = { linearization: "Success", watch: "Success", serializable: "Success" };
      expect(verdict, framework.stderr).toMatchObject(passed);
      expect(verdict.failed, "calls that the faults interrupted").toBeGreaterThan(0);
      expect(verdict.events).toBeGreaterThan(REVISIONS_PER_PHASE);
    },
  );
});
