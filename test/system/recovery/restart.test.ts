// Tier: system, soak only
/** Restarts of real processes under load (protocol section 4, restart rules; section 6). */

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { FAILOVER, TestCluster } from "../../support/cluster.ts";
import { Load } from "../../support/load.ts";
import { random } from "../../support/random.ts";
import { RecordedLoad } from "../../support/recorded-load.ts";
import { SOAK, searched, variants } from "../../support/soak.ts";

test.for(variants(["bft"], ["cft"]))(
  "in %s mode, all replicas exit cleanly on SIGTERM under load, and keep every acknowledged write after the restart",
  async (mode) => {
    const cluster = await TestCluster.start({ ...FAILOVER, mode, replicas: mode === "bft" ? 4 : 3 });
    const connections = [await cluster.connect(), await cluster.connect()];
    const load = new Load({ connections, writers: 24, readers: 2, putTimeoutMs: 2_000 });
    const recorded = new RecordedLoad({ connections, clients: 6, keys: 3, pace: () => load.pace() });
    for (let round = 0; round < searched(3); round++) {
      await load.progress(200);
      const order = [...cluster.ids].sort(() => random() - 0.5);
      const exits = order.map(async (replica, position) => {
        await sleep(position * random() * 40);
        return cluster.kill(replica, "SIGTERM");
      });
      expect(await Promise.all(exits)).toEqual(order.map(() => ({ code: 0, signal: null })));
      await cluster.startAll();
    }
    await load.progress(200);
    await Promise.all([load.stop(), recorded.stop()]);
    recorded.verify();
    await load.verify(await cluster.connect());
    await cluster.agreement();
    for (const id of cluster.ids) await cluster.isBack(id);
  },
);

if (SOAK)
  test("followers killed repeatedly under load catch up each time, and no write is lost", async () => {
    const cluster = await TestCluster.start(FAILOVER);
    const load = new Load({
      connections: [await cluster.connect()],
      writers: 16,
      readers: 1,
      strict: true,
      putTimeoutMs: 20_000,
    });
    for (let round = 0; round < 6; round++) {
      const victim = 1 + (round % 3);
      await load.progress(100);
      expect(await cluster.kill(victim, "SIGKILL")).toEqual({ code: null, signal: "SIGKILL" });
      await load.progress(300);
      await cluster.startOne(victim);
      // Its vote is needed when the next follower is killed.
      await cluster.isBack(victim);
    }
    await load.stop();
    await cluster.agreement();
    await load.verify(await cluster.connect());
  });
