// Tier: system, soak only
/** The same random sequences of lock calls go to `kv etcd` and to etcd. Violations in etcd are only recorded. */
import { setTimeout as pass } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { EtcdCluster, findEtcd } from "../bench/etcd/etcd-cluster.ts";
import { TestCluster } from "../support/cluster.ts";
import { startApiServer } from "../support/etcd-api-server.ts";
import { findTwoHolders, type LockServer, type LockSystem, METHODS } from "../support/lock-sequences.ts";

const SEEDS = 8;
const STEPS = 150;
const TEST_MS_MAX = 900_000;
const FIRST_SEED = 1 + (Number(process.env.QUORATE_TEST_SEED ?? 0) % 1_000_000);
const PATHS: Readonly<Record<string, string>> = {
  [METHODS.grant]: "lease/grant",
  [METHODS.revoke]: "lease/revoke",
  [METHODS.txn]: "kv/txn",
  [METHODS.lock]: "lock/lock",
  [METHODS.campaign]: "election/campaign",
};

function serverAt(url: string): LockServer {
  return async (method, request, signal) => {
    const response = await fetch(`${url}/v3/${PATHS[method]}`, {
      method: "POST",
      body: JSON.stringify(request),
      signal,
    });
    if (!response.ok) throw new Error(await response.text());
    return await response.json();
  };
}

/** An outage stops the processes `pids`. */
async function search(urls: readonly string[], pids: readonly number[]) {
  const signal = (name: string) => () => pids.map((pid) => process.kill(pid, name));
  const system: LockSystem = { servers: urls.map(serverAt), stall: signal("SIGSTOP"), resume: signal("SIGCONT"), pass };
  const found = { violations: [] as string[], acquired: 0 };
  try {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const { violations, acquired } = await findTwoHolders(system, { seed, steps: STEPS });
      found.violations.push(...violations.slice(0, 1).map((text) => `seed ${seed}: ${text}`));
      found.acquired += acquired;
    }
  } finally {
    system.resume();
  }
  return found;
}

test("a lock of kv etcd never has two holders", { timeout: TEST_MS_MAX }, async () => {
  const cluster = await TestCluster.start({ replicas: 4 });
  const servers = [await startApiServer(cluster), await startApiServer(cluster)];
  const urls = servers.map(({ address }) => `http://${address}`);
  const { violations, acquired } = await search(
    urls,
    [2, 3].map((id) => cluster.server(id).pid),
  );
  expect(violations).toEqual([]);
  expect(acquired).toBeGreaterThan(SEEDS);
});

test("the same sequences run against etcd", { timeout: TEST_MS_MAX }, async ({ skip }) => {
  const programs = await Promise.resolve({})
    .then(findEtcd)
    .catch(() => null);
  if (programs === null) return skip("etcd is not installed (Debian: etcd-server)");
  const etcd = await EtcdCluster.start(programs);
  onTestFinished(() => etcd.close());
  const { violations, acquired } = await search(etcd.urls.slice(0, 2), etcd.pids.slice(1));
  const lines = [`etcd ${programs.version}: violations in ${violations.length} of ${SEEDS} seeds`, ...violations];
  process.stdout.write(`${lines.join("\n")}\n`);
  expect(acquired).toBeGreaterThan(SEEDS);
});
