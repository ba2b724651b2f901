// Tier: slow-unit
/**
 * Batches that the service requests, e.g. to expire leases (protocol section 4, "Batches requested by the service").
 */
import { describe, expect, it } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { leaderOf } from "../../../../protocol/ordering/view.ts";
import { type ClusterOptions, CoreCluster, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { sampled, variants } from "../../../support/soak.ts";

/** Leases want a batch a second. */
const everySecond = (timestampMs: number): number => timestampMs + 1_000;

function clusterOf(options: Partial<ClusterOptions> = {}): CoreCluster {
  const cluster = new CoreCluster({ n: 4, seed: 1, wakeMs: everySecond, ...options });
  // Clocks that are set back still show a time after 1970.
  for (const each of cluster.replicas) each.skewMs = 10 * 3_600_000;
  return cluster;
}

function replica(cluster: CoreCluster, id: number): SimulatedReplica {
  return cluster.replicas[id] as SimulatedReplica;
}

/** Seconds of a healthy network. Returns how many instances the first replica decided in them. */
function pass(cluster: CoreCluster, seconds: number, at = 0): number {
  const before = cluster.heights()[at] as number;
  cluster.settle(Math.ceil((seconds * 1_000) / 60));
  return (cluster.heights()[at] as number) - before;
}

function expectNoLeaderChange(cluster: CoreCluster): void {
  expect(cluster.suspicions).toEqual([]);
  expect(cluster.installed).toEqual([]);
  expect(new Set(cluster.heights()).size).toBe(1);
}

describe("an idle cluster", () => {
  it("orders one empty batch a second if the service requests that, as it does for lease expiry", () => {
    const cluster = clusterOf();
    const passed = pass(cluster, 60);
    expect(passed).toBeGreaterThan(50);
    expect(passed).toBeLessThanOrEqual(61);
    expectNoLeaderChange(cluster);
  });

  it("orders nothing if the service requests no timer batch, such as for lease expiry", () => {
    const cluster = clusterOf({ wakeMs: () => null });
    expect(pass(cluster, 60)).toBe(0);
    expectNoLeaderChange(cluster);
  });

  it("orders empty batches back to back while the service requests them without delay, and then stops", () => {
    let firstMs = 0;
    const cluster = clusterOf({
      wakeMs: (timestampMs) => {
        if (timestampMs > 0 && firstMs === 0) firstMs = timestampMs;
        return timestampMs < firstMs + 600 || timestampMs === 0 ? timestampMs : null;
      },
    });
    expect(pass(cluster, 5)).toBeGreaterThanOrEqual(10);
    expect(pass(cluster, 60)).toBe(0);
    expectNoLeaderChange(cluster);
  });

  it("suspects a leader that proposes nothing only after the service's next timer batch is due, minutes later", () => {
    let silent = false;
    const cluster = clusterOf({
      wakeMs: (timestampMs) => timestampMs + 200_000,
      liar: (_from, _to, message) => (silent && message.type === "PROPOSE" ? [] : [message]),
    });
    pass(cluster, 1);
    expect(pass(cluster, 195)).toBe(0);
    expect(pass(cluster, 10)).toBe(1);
    expectNoLeaderChange(cluster);
    silent = true;
    pass(cluster, 190);
    expect(cluster.suspicions).toEqual([]);
    pass(cluster, 15);
    expect(cluster.suspicions).toContainEqual({ at: 1, reason: "BATCH_OVERDUE" });
  });

  it("sets a timer for the service's next empty batch on the leader only, firing at once if the batch is overdue", () => {
    let stepMs = 1_000;
    const wakes: { readonly at: number; readonly atUs: number }[] = [];
    const cluster = clusterOf({
      wakeMs: (timestampMs) => timestampMs + stepMs,
      tap: (at, effect) => {
        if (effect.type === "wake") wakes.push({ at, atUs: effect.atUs });
      },
    });
    pass(cluster, 2);
    const askers = (atUs: number): number[] => wakes.filter((wake) => wake.atUs === atUs).map(({ at }) => at);
    const leader = replica(cluster, 0);
    const leftMs = leader.executedAt.timestampMs + stepMs - cluster.wallMsOf(leader);
    expect(leftMs).toBeGreaterThan(0);
    wakes.length = 0;
    cluster.tick(0);
    expect(askers(cluster.nowUs + leftMs * 1_000)).toEqual([0]);
    stepMs = 0;
    cluster.tick(0);
    wakes.length = 0;
    const before = leader.executedUpTo;
    cluster.settle(1);
    expect(leader.executedUpTo).toBe(before + 1);
    expect(askers(cluster.nowUs)).toEqual([0]);
  });
});

describe("a leader that does not propose a timer batch (as for lease expiry) when it is due", () => {
  /** These leaders propose nothing to others, and do not resign either. */
  const sleeping =
    (sleepers: readonly number[]) =>
    (from: number, _to: number, message: Message): readonly Message[] =>
      ["PROPOSE", "STOP"].includes(message.type) && sleepers.includes(from) ? [] : [message];

  it("is replaced after two request timeouts, and the next leader orders the batch", () => {
    const cluster = clusterOf({ liar: sleeping([0]) });
    expect(pass(cluster, 2, 1)).toBe(0);
    expect(pass(cluster, 10, 1)).toBeGreaterThan(5);
    expect(cluster.suspicions.filter(({ at }) => at !== 0).map(({ reason }) => reason)).toContain("BATCH_OVERDUE");
    expect(replica(cluster, 1).core.state.regency).toBe(1);
  });

  it("is replaced in crash mode after it has crashed", () => {
    const cluster = clusterOf({ n: 3, mode: "cft" });
    pass(cluster, 5);
    cluster.crash(0);
    expect(pass(cluster, 10, 1)).toBeGreaterThan(4);
    expect(replica(cluster, 1).core.state.regency).toBe(1);
  });

  it("is suspected and passed over under leader rotation", () => {
    const cluster = clusterOf({ rotation: 3 });
    expect(pass(cluster, 30)).toBeGreaterThan(25);
    expectNoLeaderChange(cluster);
    const asleep = leaderOf(cluster.view, 0, 1);
    const other = clusterOf({ rotation: 3, liar: sleeping([asleep]) });
    expect(pass(other, 60, (asleep + 1) % 4)).toBeGreaterThan(25);
    expect(other.suspicions.map(({ reason }) => reason)).toContain("BATCH_OVERDUE");
  });
});

describe("a correct leader's timer batches (as for lease expiry)", () => {
  it("continue without a leader change when its clock or all clocks jump forward or backward", () => {
    for (const jumpMs of variants([3_600_000, -3_600_000], [4_000, -4_000])) {
      const cluster = clusterOf();
      pass(cluster, 5);
      for (const each of cluster.replicas) each.skewMs += jumpMs;
      const passed = pass(cluster, 30);
      expect(passed, `all by ${jumpMs}`).toBeGreaterThan(12);
      expectNoLeaderChange(cluster);
      replica(cluster, 0).skewMs += 2_000;
      expect(pass(cluster, 30), `the leader by another two seconds, after ${jumpMs}`).toBeGreaterThan(12);
      replica(cluster, 0).skewMs -= 4_000;
      expect(pass(cluster, 30), `the leader back, after ${jumpMs}`).toBeGreaterThan(12);
      expectNoLeaderChange(cluster);
    }
  });

  it("reach the requested time without a leader change while the cluster's time is ahead of the clocks", () => {
    let wantedMs: number | null = null;
    const cluster = clusterOf({ wakeMs: (timestampMs) => (timestampMs < (wantedMs ?? 0) ? wantedMs : null) });
    cluster.request();
    pass(cluster, 1);
    for (const each of cluster.replicas) each.skewMs -= 20_000;
    wantedMs = replica(cluster, 0).executedAt.timestampMs + 5_000;
    expect(pass(cluster, 14)).toBeGreaterThanOrEqual(5);
    expect(replica(cluster, 0).executedAt.timestampMs).toBeGreaterThanOrEqual(wantedMs);
    expectNoLeaderChange(cluster);
  });

  it("are not considered overdue by a replica that returns from a pause or a one-minute partition", () => {
    for (const [n, mode] of [
      [4, "bft"],
      [3, "cft"],
    ] as const) {
      const cluster = clusterOf({ n, mode });
      pass(cluster, 5);
      const last = replica(cluster, n - 1);
      last.up = false;
      pass(cluster, 5);
      last.up = true;
      pass(cluster, 5);
      for (let id = 0; id < n - 1; id++) cluster.cut(id, n - 1);
      pass(cluster, 60);
      for (let id = 0; id < n - 1; id++) cluster.reconnect(id, n - 1);
      pass(cluster, 10);
      // The missed batches use up its credit of elapsed time, so it briefly holds back its vote. It sends no STOP.
      for (const held of cluster.suspicions.splice(0)) expect(held).toEqual({ at: n - 1, reason: "HELD_DRIFT" });
      expect(last.core.state.wantedRegency).toBe(0);
      pass(cluster, 10);
      expectNoLeaderChange(cluster);
    }
  });

  it("are not considered overdue while there is no quorum that could decide a batch", () => {
    const cluster = clusterOf();
    pass(cluster, 5);
    cluster.crash(2);
    cluster.crash(3);
    const before = cluster.suspicions.length;
    cluster.settle(20);
    expect(cluster.suspicions.slice(before).filter(({ reason }) => reason === "BATCH_OVERDUE")).toEqual([]);
  });
});

describe("periodic timer batches (as for lease expiry)", () => {
  it("resume after all replicas restart from a clean stop or a crash", () => {
    for (const clean of [true, false]) {
      const cluster = clusterOf();
      pass(cluster, 5);
      for (const { id } of [...cluster.replicas]) {
        if (clean) cluster.stopCleanly(id);
        else cluster.crash(id);
      }
      for (const { id } of [...cluster.replicas]) cluster.restart(id);
      pass(cluster, 5);
      expect(pass(cluster, 20), clean ? "after a stop" : "after a crash").toBeGreaterThan(15);
    }
  });

  it("continue on all replicas under random crashes, requests and message orders", () => {
    for (const seed of sampled(7, [...Array(10).keys()])) {
      const cluster = clusterOf({ seed, ...(seed % 4 === 3 ? { rotation: 2 } : {}) });
      for (let round = 0; round < 4; round++) {
        const victim = cluster.random.below(4);
        for (let step = 0; step < 400; step++) cluster.randomStep();
        cluster.crash(victim);
        if (cluster.random.chance(0.5)) cluster.request();
        for (let step = 0; step < 400; step++) cluster.randomStep();
        cluster.restart(victim);
        cluster.settle(30);
      }
      cluster.settle(100);
      expect(pass(cluster, 10), `seed ${seed}`).toBeGreaterThanOrEqual(8);
      expect(new Set(cluster.heights()).size, `seed ${seed}: ${cluster.heights()}`).toBe(1);
    }
  });
});

describe("an idle new cluster that needs a first batch to apply its founding settings", () => {
  const chartered = (): CoreCluster => clusterOf({ wakeMs: () => null, wantsFirstBatch: true });

  it("orders exactly one batch, once a quorum is running", () => {
    const cluster = chartered();
    for (const id of [1, 2, 3]) cluster.crash(id);
    pass(cluster, 120);
    for (const id of [1, 2, 3]) cluster.restart(id);
    expect(pass(cluster, 30)).toBe(1);
    expectNoLeaderChange(cluster);
  });

  it("orders that batch even if its first leader is down", () => {
    const cluster = chartered();
    cluster.crash(0);
    expect(pass(cluster, 30, 1)).toBe(1);
  });
});
