// Tier: system
/**
 * The leader exits or freezes under load, alone or with others, and service resumes without help (protocol sections 4
 * and 5).
 */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { runLeaderKill } from "../../bench/faults/leader-kill.ts";
import { PROXY_WORKS } from "../../support/cluster.ts";
import { SOAK, searched, variants } from "../../support/soak.ts";
import { underLoad } from "../../support/under-load.ts";

const BFT = { mode: "bft", replicas: 4 } as const;
const CFT = { mode: "cft", replicas: 3 } as const;
const ROUNDS = searched(3);
const EXITS = variants(
  [["SIGKILL", "in crash mode", CFT]],
  [
    ["SIGKILL", "in BFT mode", BFT],
    ["SIGTERM", "in BFT mode", BFT],
    ["SIGKILL", "behind a TCP proxy", { proxied: PROXY_WORKS }],
  ],
);

test.for(EXITS)(
  "a leader stopped by %s %s is replaced, and rejoins as a follower after its restart",
  async ([signal, _, options]) => {
    const { cluster, load, conclude } = await underLoad(options);
    if ("proxied" in options && options.proxied)
      cluster.proxy.delay(cluster.ids, cluster.ids, { msMin: 10, msMax: 60 });
    for (let round = 0; round < ROUNDS; round++) {
      const { regency, leader } = await cluster.leadership({ from: round });
      const others = cluster.ids.filter((id) => id !== leader);
      expect((await cluster.kill(leader, signal)).code).toBe(signal === "SIGTERM" ? 0 : null);
      expect((await cluster.leadership({ from: regency + 1, ids: others })).leader).not.toBe(leader);
      await load.progress(100);
      await cluster.startOne(leader);
      await cluster.isBack(leader);
      await load.progress(20);
    }
    await conclude();
  },
);

test("a paused leader is replaced, and votes as a follower after it resumes", async () => {
  const { cluster, load, conclude } = await underLoad();
  let resumed = -1;
  for (let round = 0; round < ROUNDS; round++) {
    const { regency, leader } = await cluster.leadership({ from: round });
    cluster.signal(leader, "SIGSTOP");
    await cluster.leadership({ from: regency + 1, ids: cluster.ids.filter((id) => id !== leader) });
    await load.progress(100);
    cluster.signal(leader, "SIGCONT");
    resumed = leader;
    await cluster.isBack(leader, regency + 1);
  }
  // Without this follower, every quorum needs the resumed replica.
  const { leader } = await cluster.leadership({ from: ROUNDS });
  const follower = cluster.ids.find((id) => id !== leader && id !== resumed) as number;
  await cluster.kill(follower);
  await load.progress(100);
  await conclude(cluster.ids.filter((id) => id !== follower));
});

if (SOAK)
  test.for(variants([BFT], [CFT]))(
    "in $mode mode, after all replicas are killed at once, service resumes with or without the old leader",
    async (size) => {
      const { cluster, load, conclude } = await underLoad(size);
      await cluster.killAll("SIGKILL");
      await cluster.startAll();
      await load.progress(100);
      const { leader } = await cluster.leadership();
      const others = cluster.ids.filter((id) => id !== leader);
      await cluster.killAll("SIGKILL");
      await Promise.all(others.map((id) => cluster.startOne(id)));
      await load.progress(100);
      expect((await cluster.leadership({ ids: others })).leader).not.toBe(leader);
      await conclude(others);
    },
  );

if (SOAK) {
  test.for([{ replicas: 7 }, { ...CFT, replicas: 5 }])(
    "a cluster of $replicas replicas resumes service after the leader and its successor are killed together",
    async (size) => {
      const { cluster, load, conclude } = await underLoad(size);
      const { regency, leader } = await cluster.leadership();
      const victims = [leader, (leader + 1) % size.replicas];
      const others = cluster.ids.filter((id) => !victims.includes(id));
      await Promise.all(victims.map((id) => cluster.kill(id, "SIGKILL")));
      await cluster.leadership({ from: regency + 2, ids: others });
      await load.progress(100, 60_000);
      await conclude(others);
    },
  );

  test("no write is lost when the leader is paused for less than the request timeout", async () => {
    const { cluster, load, conclude } = await underLoad();
    for (let round = 0; round < 3; round++) {
      const { leader } = await cluster.leadership();
      cluster.signal(leader, "SIGSTOP");
      await sleep(300);
      cluster.signal(leader, "SIGCONT");
      await load.progress(50);
    }
    await conclude();
  });

  test("the failover benchmark's timeline shows the outage and recovery after a leader is killed or paused", async () => {
    const result = await runLeaderKill({ rounds: 1, clients: 20, connections: 2, requestTimeoutMs: 1_000 });
    expect(result.outages.map(({ way }) => way)).toEqual(["SIGKILL", "SIGSTOP"]);
    expect(result.acknowledged).toBeGreaterThan(0);
    expect(result.recorded).toBeGreaterThan(0);
    for (const { way, regency, leader, benchGapMs } of result.outages) {
      const mark = `${way} to replica ${leader}, the leader of regency ${regency}`;
      const at = result.intervals.findIndex(({ marks }) => marks.includes(mark));
      expect(at, mark).toBeGreaterThanOrEqual(0);
      expect(benchGapMs).toBeGreaterThan(0);
      const after = result.intervals.slice(at + 1);
      expect(Math.max(...after.map(({ operations }) => operations)), `answers after ${mark}`).toBeGreaterThan(0);
      const told = after.flatMap(({ marks }) => marks);
      expect(told.join("; ")).toMatch(/regency [1-9]\d*, replica \d leads/);
    }
  });
}
