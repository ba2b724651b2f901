// Tier: slow-unit
import { describe, expect, it } from "vitest";
import { decodeBatch, encodeBatch } from "../../../../protocol/ordering/batch.ts";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { AgreedTime } from "../../../../server/consensus/policy/agreed-time.ts";
import { Clocks } from "../../../../server/consensus/state/clocks.ts";
import { CoreCluster } from "../../../simulation/core-cluster.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";

const HOUR_MS = 3_600_000;

function lastTimeMs(cluster: CoreCluster): number {
  return Math.max(...cluster.replicas.map(({ core }) => core.state.lastDecided.timestampMs));
}

/** One request after the other; each is decided before the next one is sent. */
function serve(cluster: CoreCluster, requests: number): void {
  for (let index = 0; index < requests; index++) {
    cluster.request();
    cluster.settle(2);
  }
}

function setClocks(cluster: CoreCluster, skewMs: (id: number) => number): void {
  for (const replica of cluster.replicas) replica.skewMs = skewMs(replica.id);
}

/** The leader's proposals reach the others with this timestamp. */
function proposing(timestampOf: (proposed: number) => number) {
  return (from: number, _to: number, message: Message): Message[] => {
    if (from !== 0 || message.type !== "PROPOSE") return [message];
    const { instance, timestampMs, requests } = decodeBatch(fastCrypto, message.batch);
    const bytes = requests.map((request) => request.bytes);
    return [{ ...message, batch: encodeBatch({ instance, timestampMs: timestampOf(timestampMs), requests: bytes }) }];
  };
}

describe("the cluster's agreed time", () => {
  for (const mode of ["bft", "cft"] as const) {
    it(`in ${mode} mode, advances at half speed, without a leader change, after all clocks are set back by an hour`, () => {
      const cluster = new CoreCluster({ n: mode === "bft" ? 4 : 3, mode, seed: 1 });
      setClocks(cluster, () => HOUR_MS);
      serve(cluster, 2);
      setClocks(cluster, () => 0);
      // Until every replica has heard that the other clocks were set back too.
      serve(cluster, 50);
      const [fromUs, fromMs] = [cluster.nowUs, lastTimeMs(cluster)];
      serve(cluster, 200);
      expect(new Set(cluster.heights()).size).toBe(1);
      expect(cluster.replicas.map(({ core }) => core.queue.pending)).toEqual(cluster.replicas.map(() => 0));
      expect(cluster.installed, "no leader is replaced").toEqual([]);
      expect(cluster.suspicions).toEqual([]);
      const share = (lastTimeMs(cluster) - fromMs) / ((cluster.nowUs - fromUs) / 1_000);
      expect(share).toBeGreaterThan(0.45);
      expect(share).toBeLessThanOrEqual(0.5);
    });

    it(`in ${mode} mode, follows clocks that were set back again once they have caught up with it`, () => {
      const cluster = new CoreCluster({ n: mode === "bft" ? 4 : 3, mode, seed: 2 });
      setClocks(cluster, () => 10_000);
      serve(cluster, 1);
      setClocks(cluster, () => 0);
      serve(cluster, 200);
      expect(lastTimeMs(cluster)).toBeGreaterThan(cluster.nowUs / 1_000 - 500);
      expect(lastTimeMs(cluster)).toBeLessThanOrEqual(cluster.nowUs / 1_000);
    });

    it(`in ${mode} mode, does not block ordering after a staggered restart while it is ahead of the clocks`, () => {
      const cluster = new CoreCluster({ n: mode === "bft" ? 4 : 3, mode, seed: 3 });
      setClocks(cluster, () => HOUR_MS);
      serve(cluster, 3);
      setClocks(cluster, () => 0);
      for (const { slot } of cluster.replicas) cluster.stopCleanly(slot);
      for (const { slot } of cluster.replicas) {
        cluster.restart(slot);
        cluster.tick(7_000_000);
      }
      serve(cluster, 20);
      expect(cluster.heights().every((height) => height >= 20)).toBe(true);
      expect(cluster.suspicions.filter(({ reason }) => reason === "HELD_DRIFT")).toEqual([]);
    });
  }

  it("advances no faster than allowed when a leader proposes the latest permitted timestamp in every batch", () => {
    const latest = { ms: 0 };
    const cluster = new CoreCluster({ n: 4, seed: 4, liar: proposing((honest) => Math.max(honest, latest.ms)) });
    setClocks(cluster, () => HOUR_MS);
    serve(cluster, 2);
    setClocks(cluster, () => 0);
    const [fromUs, fromMs] = [cluster.nowUs, lastTimeMs(cluster)];
    for (let index = 0; index < 300; index++) {
      // The voters' limit: the allowed drift, plus three quarters of the elapsed time.
      latest.ms = Math.floor(fromMs + 5_000 + ((cluster.nowUs - fromUs) / 1_000) * 0.75);
      serve(cluster, 1);
    }
    const passedMs = (cluster.nowUs - fromUs) / 1_000;
    expect(lastTimeMs(cluster) - fromMs).toBeGreaterThan(passedMs / 2);
    expect(lastTimeMs(cluster) - fromMs).toBeLessThanOrEqual(5_000 + passedMs * 0.75);
  });

  it("advances no faster than allowed when a leader adds 6 s to each timestamp, because followers withhold votes", () => {
    let lies = false;
    const liar = proposing((honest) => honest + (lies ? 6_000 : 0));
    const cluster = new CoreCluster({ n: 4, seed: 5, liar });
    setClocks(cluster, () => HOUR_MS);
    serve(cluster, 2);
    setClocks(cluster, () => 0);
    lies = true;
    const [fromUs, fromMs] = [cluster.nowUs, lastTimeMs(cluster)];
    serve(cluster, 100);
    expect(cluster.suspicions.map(({ reason }) => reason)).toContain("HELD_DRIFT");
    expect(new Set(cluster.heights()).size).toBe(1);
    expect(lastTimeMs(cluster) - fromMs).toBeLessThanOrEqual(5_000 + ((cluster.nowUs - fromUs) / 1_000) * 0.75);
  });

  it("is not advanced by a batch proposed while the clocks were ahead and received after their correction", () => {
    const cluster = new CoreCluster({ n: 4, seed: 6 });
    serve(cluster, 1);
    setClocks(cluster, () => HOUR_MS);
    cluster.tick(60_000);
    cluster.request();
    cluster.tick(60_000);
    setClocks(cluster, () => 0);
    cluster.settle(60);
    expect(cluster.heights(), "the next leader orders it").toEqual([2, 2, 2, 2]);
    expect(lastTimeMs(cluster)).toBeLessThanOrEqual(cluster.nowUs / 1_000);
  });
});

describe("a leader that freezes the batch timestamp", () => {
  /** Replica 0 proposes the time of the last batch again and again. */
  function standingStill(seed: number, tellsClock: boolean, level = 0): CoreCluster {
    let lastMs = 0;
    const still = proposing((honest) => (lastMs > 0 ? lastMs : honest));
    const cluster = new CoreCluster({
      n: 4,
      seed,
      level,
      liar: (from, to, message) =>
        from === 0 && message.type === "CLOCK" && !tellsClock ? [] : still(from, to, message),
    });
    setClocks(cluster, () => HOUR_MS);
    serve(cluster, 2);
    lastMs = lastTimeMs(cluster);
    setClocks(cluster, () => 0);
    return cluster;
  }

  it("is replaced, and the cluster's time advances again", () => {
    const cluster = standingStill(7, true);
    const fromMs = lastTimeMs(cluster);
    serve(cluster, 400);
    expect(cluster.replicas[1]?.core.state.regency).toBeGreaterThan(0);
    expect(lastTimeMs(cluster)).toBeGreaterThan(fromMs + 5_000);
  });

  it("is replaced above protocol level 0, even if it does not report its clock", () => {
    const cluster = standingStill(7, false, 1);
    serve(cluster, 400);
    expect(cluster.replicas[1]?.core.state.regency).toBeGreaterThan(0);
  });
});

describe("clock skew between replicas", () => {
  const DAY_MS = 24 * HOUR_MS;
  const jumps: readonly (readonly [name: string, n: number, skewsMs: readonly number[]])[] = [
    ["the leader's clock is a day ahead", 4, [DAY_MS, 0, 0, 0]],
    ["the leader's clock is a day behind", 4, [-DAY_MS, 0, 0, 0]],
    ["a follower's clock is a day ahead", 4, [0, DAY_MS, 0, 0]],
    ["a follower's clock is a day behind", 4, [0, -DAY_MS, 0, 0]],
    ["two of seven clocks are off in opposite directions", 7, [DAY_MS, 0, -DAY_MS, 0, 0, 0, 0]],
    ["half of the clocks are a day ahead", 4, [DAY_MS, DAY_MS, 0, 0]],
    ["all clocks differ", 4, [DAY_MS, -DAY_MS, HOUR_MS, 0]],
    ["one of three clocks is a day ahead in crash mode", 3, [DAY_MS, 0, 0]],
  ];
  for (const [name, n, skewsMs] of jumps) {
    it(`if ${name}, all requests are ordered without a leader change`, () => {
      const cluster = new CoreCluster({ n, seed: n, mode: n === 3 ? "cft" : "bft" });
      // So that no clock shows a time before 1970.
      const base = 10 * DAY_MS;
      setClocks(cluster, () => base);
      cluster.settle(40);
      serve(cluster, 5);
      setClocks(cluster, (id) => base + (skewsMs[id] as number));
      serve(cluster, 60);
      // The last request may be delayed by the cost of earlier results.
      cluster.settle(40);
      expect(new Set(cluster.heights()).size).toBe(1);
      expect(cluster.replicas.map(({ core }) => core.queue.pending)).toEqual(cluster.replicas.map(() => 0));
      expect(cluster.installed).toEqual([]);
    });
  }

  it("a single wrong clock is corrected and does not move the cluster's agreed time", () => {
    const cluster = new CoreCluster({ n: 4, seed: 9 });
    setClocks(cluster, (id) => (id === 0 ? HOUR_MS : 0));
    cluster.settle(40);
    serve(cluster, 20);
    expect(Math.abs(lastTimeMs(cluster) - cluster.nowUs / 1_000)).toBeLessThan(500);
    expect(cluster.replicas.map(({ core }) => core.time.clockCorrectionMs)).toEqual([-HOUR_MS, 0, 0, 0]);
  });
});

describe("a replica's correction of its clock from its peers' clocks", () => {
  const clocks = (told: readonly number[], witnesses = 3) => {
    const each = new Clocks({ view: { witnesses }, toleranceMs: 2_500 });
    told.forEach((wallMs, index) => {
      each.heard(index + 1, wallMs, 0);
    });
    return each;
  };

  it("uses the median, so f members cannot skew it", () => {
    expect(clocks([0, 0, 9e15]).correctionMs(HOUR_MS, 0)).toBe(-HOUR_MS);
    expect(clocks([0, 0, 0]).correctionMs(HOUR_MS, 0)).toBe(-HOUR_MS);
    expect(clocks([0, 9e15]).correctionMs(0, 0)).toBe(0);
  });

  it("makes no correction with too few clocks or a small difference", () => {
    expect(clocks([0]).correctionMs(HOUR_MS, 0)).toBe(0);
    expect(clocks([2_000, 2_500, 2_500]).correctionMs(0, 0)).toBe(0);
  });

  it("extrapolates a peer's clock between reports, and discards it when reports stop", () => {
    const each = clocks([HOUR_MS, HOUR_MS, HOUR_MS]);
    expect(each.correctionMs(9_000, 9_000_000)).toBe(HOUR_MS);
    expect(each.correctionMs(11_000, 11_000_000)).toBe(0);
  });

  it("is not skewed by a single delayed clock report", () => {
    const each = clocks([0, 0, 0]);
    for (const replica of [1, 2, 3]) each.heard(replica, 1_000, 9_000_000);
    expect(each.correctionMs(9_000, 9_000_000)).toBe(0);
  });
});

describe("the agreed time of batches, while it is ahead of the local clock", () => {
  const options = { clockDriftMs: 5_000 };
  const AT = { sinceWallMs: 0, leader: 0 };
  function at(lastMs: number) {
    const context = { nowUs: 0, wallMs: 0, options };
    // The other options say nothing about time.
    const time = new AgreedTime(context as unknown as ConstructorParameters<typeof AgreedTime>[0], lastMs);
    const pass = (ms: number): void => {
      context.nowUs += ms * 1_000;
      context.wallMs += ms;
    };
    return { context, time, pass };
  }

  it("may advance after an idle hour by only 1 s in the leader's proposal, and by 5 s in a voter's check", () => {
    const { time, pass } = at(10 * HOUR_MS);
    time.next();
    pass(HOUR_MS);
    expect(time.next()).toBe(10 * HOUR_MS + 1_000);
    expect(time.allows(10 * HOUR_MS + 5_000, AT)).toBe(true);
    expect(time.allows(10 * HOUR_MS + 5_001, AT)).toBe(false);
  });

  it("advances by half of the elapsed time, even at 4,000 batches a second", () => {
    const { time, pass } = at(HOUR_MS);
    time.next();
    for (let index = 0; index < 40_000; index++) {
      pass(0.25);
      time.decided(time.next(), 0);
    }
    expect(time.next() - HOUR_MS).toBe(5_000);
  });

  it("may not advance further after a batch was decided with a timestamp beyond this replica's limit", () => {
    const { time } = at(HOUR_MS);
    time.decided(2 * HOUR_MS, 0);
    expect(time.allows(2 * HOUR_MS, AT)).toBe(true);
    expect(time.allows(2 * HOUR_MS + 1, AT)).toBe(false);
  });
});
