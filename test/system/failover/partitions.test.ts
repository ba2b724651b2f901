// Tier: system
/**
 * Failing links between real replicas (protocol sections 2 and 4): cut, one-way, flapping or delayed. Service continues
 * or resumes by itself, no acknowledged write is lost, and the clients' history is linearizable.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { PROXY_WORKS, type TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { underLoad } from "../../support/under-load.ts";

/** Waits until `replica` is connected to exactly these peers. */
async function waitForPeers(cluster: TestCluster, replica: number, peers: readonly number[]): Promise<void> {
  await eventually(async () => {
    const status = await cluster.status(replica);
    const connected = status.peers.filter((peer) => peer.connected).map((peer) => peer.replica);
    return JSON.stringify(connected) === JSON.stringify(peers);
  });
}

/** Waits until an isolated replica has executed all its decided instances. Returns the last one. */
async function waitUntilIdle(cluster: TestCluster, replica: number): Promise<number> {
  let before = -1;
  return eventually(
    async () => {
      const { decided, executed } = await cluster.status(replica);
      const rests = executed === decided && executed === before;
      before = executed;
      return rests ? executed : null;
    },
    { everyMs: 500 },
  );
}

if (SOAK)
  test.runIf(PROXY_WORKS)(
    "service continues while a follower is partitioned, and the follower catches up after healing",
    async () => {
      const { cluster, load, conclude } = await underLoad({ proxied: true });
      const follower = 3;
      cluster.proxy.cut([follower], cluster.proxy.others(follower));
      await waitForPeers(cluster, follower, []);
      const executed = await waitUntilIdle(cluster, follower);
      await load.progress(200);
      expect((await cluster.status(follower)).executed).toBe(executed);
      cluster.proxy.heal();
      await load.progress(100);
      await conclude();
    },
  );

if (SOAK)
  test.runIf(PROXY_WORKS)(
    "service continues while a follower's outgoing messages are dropped, and the follower keeps executing",
    async () => {
      const { cluster, load, conclude } = await underLoad({ proxied: true });
      cluster.proxy.swallow([2], cluster.proxy.others(2));
      // The others close a link on which they hear nothing for `silenceMs`: a busy machine has time for a few instances
      // before that.
      const { executed } = await cluster.status(0);
      await Promise.all([cluster.reports(2, (status) => status.executed >= executed + 5), load.progress(200)]);
      cluster.proxy.heal();
      await load.progress(100);
      await conclude();
    },
  );

if (SOAK)
  test.runIf(PROXY_WORKS)("service recovers, with no write lost, after links between replicas flap", async () => {
    const { cluster, load, conclude } = await underLoad({ proxied: true });
    for (let round = 0; round < 9; round++) {
      const one = round % 4;
      const other = (one + 1 + (round % 3)) % 4;
      cluster.proxy.cut([one], [other]);
      await sleep(50 + 50 * (round % 5));
      cluster.proxy.heal();
      await sleep(100);
    }
    await load.progress(200);
    await conclude();
  });

if (SOAK)
  test.runIf(PROXY_WORKS)("service continues with 50 to 200 ms of delay on every link", async () => {
    const { cluster, load, conclude } = await underLoad({ proxied: true });
    cluster.proxy.delay(cluster.ids, cluster.ids, { msMin: 50, msMax: 200 });
    await load.progress(100);
    cluster.proxy.heal();
    await load.progress(100);
    await conclude();
  });

test.runIf(PROXY_WORKS).for(
  variants(
    [["whose links are cut", "cut"]],
    [
      ["whose outgoing data is dropped", "swallow"],
      ["whose incoming data is held back", "hold"],
    ],
  ),
)("a leader %s is replaced, and rejoins as a follower after the network heals", async ([_, fault]) => {
  const { cluster, load, conclude } = await underLoad({ proxied: true });
  const { regency, leader } = await cluster.leadership();
  const others = cluster.proxy.others(leader);
  if (fault === "hold") cluster.proxy.hold(others, [leader]);
  else cluster.proxy[fault]([leader], others);
  const after = await cluster.leadership({ from: regency + 1, ids: others });
  expect(after.leader).not.toBe(leader);
  await load.progress(200);
  cluster.proxy.heal();
  await cluster.reports(leader, (status) => status.regency >= after.regency);
  await load.progress(100);
  await conclude();
});

if (SOAK)
  test.runIf(PROXY_WORKS)(
    "neither side of a two-against-two partition commits writes, and service resumes after healing",
    async () => {
      const { cluster, load, conclude } = await underLoad({ proxied: true });
      cluster.proxy.cut([0, 1], [2, 3]);
      await waitForPeers(cluster, 0, [1]);
      await waitForPeers(cluster, 3, [2]);
      const acknowledged = load.acknowledged;
      await expect((await cluster.connect()).put("split", "1", { timeoutMs: 2_500 })).rejects.toThrow();
      // What was decided just before the cut may still be answered; with no quorum on either side nothing else can.
      expect(load.acknowledged - acknowledged).toBeLessThanOrEqual(10);
      cluster.proxy.heal();
      await load.progress(200);
      await conclude();
    },
  );
