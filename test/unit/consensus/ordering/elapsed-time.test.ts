// Tier: slow-unit
/** The elapsed time by which leases expire (protocol section 4, "Elapsed time"). */
import { describe, expect, it } from "vitest";
import {
  type Batch,
  batchDigestOf,
  decodeBatch,
  elapsedMsOf,
  encodeBatch,
} from "../../../../protocol/ordering/batch.ts";
import { ElapsedTime } from "../../../../server/consensus/policy/elapsed-time.ts";
import { type ClusterOptions, CoreCluster, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { fastCrypto } from "../../../simulation/fast-crypto.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { SOAK, sampled, variants } from "../../../support/soak.ts";
import { put, request } from "../../service/fixtures.ts";

const HOUR_MS = 3_600_000;

/** A cluster whose service wants a batch a second, as with leases. */
class Timed {
  readonly cluster: CoreCluster;
  /** The sum of the elapsed times of all decided batches. */
  reportedMs = 0;
  #last = { instance: 0, timestampMs: 0 };

  constructor(options: Partial<ClusterOptions> = {}) {
    this.cluster = new CoreCluster({
      n: 4,
      seed: 1,
      level: LEVEL_6,
      wakeMs: (timestampMs) => timestampMs + 1_000,
      tap: (_, effect) => {
        if (effect.type !== "decide" || effect.decision.instance <= this.#last.instance) return;
        this.reportedMs += elapsedMsOf(effect.decision.batch, this.#last.timestampMs);
        this.#last = effect.decision.batch;
      },
      ...options,
    });
    this.setClocks(10 * HOUR_MS);
    this.pass(15);
  }

  setClocks(skewMs: number): void {
    for (const replica of this.cluster.replicas) replica.skewMs = skewMs;
  }

  core(id: number): SimulatedReplica["core"] {
    return (this.cluster.replicas[id] as SimulatedReplica).core;
  }

  /** Returns by how much a lease that is granted or renewed in this time can end too early, and too late. */
  pass(seconds: number, each = (): unknown => undefined): { earlyMs: number; lateMs: number } {
    const { cluster } = this;
    const lagMs = () => cluster.nowUs / 1_000 - this.reportedMs;
    let [least, most, earlyMs, lateMs] = [lagMs(), Number.NEGATIVE_INFINITY, 0, 0];
    for (const endUs = cluster.nowUs + seconds * 1_000_000; cluster.nowUs < endUs;) {
      const { instance } = this.#last;
      each();
      cluster.settle(1);
      if (this.#last.instance > instance) [least, most] = [Math.min(least, lagMs()), Math.max(most, lagMs())];
      [earlyMs, lateMs] = [Math.max(earlyMs, most - lagMs()), Math.max(lateMs, lagMs() - least)];
    }
    return { earlyMs, lateMs };
  }
}

describe("the lease expiry clock with correct leaders", () => {
  it.each(
    sampled<[string, number]>(2, [
      ["left unchanged", 0],
      ["set back by 4 s", 4_000],
      ["set back by 12 s", 12_000],
      ["set back by an hour", HOUR_MS],
      ["set forward by an hour", -HOUR_MS],
    ]),
  )("stays accurate when all wall clocks are %s", (_, backMs) => {
    for (const options of [{}, { n: 3, mode: "cft" }, { n: 1, mode: "cft" }, { rotation: 4 }] as const) {
      const timed = new Timed(options);
      timed.setClocks(10 * HOUR_MS - backMs);
      const { earlyMs, lateMs } = timed.pass(40);
      expect(earlyMs).toBeLessThan(300);
      expect(lateMs).toBeLessThan(3_500);
      expect(timed.cluster.installed).toEqual([]);
    }
  });

  const standstills: Record<string, (timed: Timed, seconds: number) => void> = {
    "all replicas are paused": ({ cluster }, seconds) => cluster.tick(seconds * 1_000_000),
    "all replicas are stopped": ({ cluster }, seconds) => {
      for (const { slot } of cluster.replicas) cluster.stopCleanly(slot);
      cluster.tick(seconds * 1_000_000);
      for (const { slot } of cluster.replicas) cluster.restart(slot);
    },
    "the quorum is lost": (timed, seconds) => {
      for (const id of [2, 3]) timed.cluster.stopCleanly(id);
      timed.pass(seconds);
      for (const id of [2, 3]) timed.cluster.restart(id);
    },
  };
  for (const [name, standStill] of Object.entries(standstills)) {
    it.each(variants([5, 60], [3]))(`advances by at most 2 s during an outage of %i s in which ${name}`, (seconds) => {
      const timed = new Timed();
      const { reportedMs } = timed;
      standStill(timed, seconds);
      const fromUs = timed.cluster.nowUs;
      timed.pass(10);
      // One second since the last batch, and one for a proposal that the outage interrupted.
      expect(timed.reportedMs - reportedMs - (timed.cluster.nowUs - fromUs) / 1_000).toBeLessThanOrEqual(2_000);
      expect(timed.pass(10).lateMs).toBeLessThan(1_500);
    });
  }

  it("a proposal with a timestamp slightly too far ahead is delayed, without a leader change", () => {
    const timed = new Timed();
    const { time } = timed.core(0);
    const next = time.next.bind(time);
    time.next = () => {
      time.next = next;
      return next() + 5_400;
    };
    timed.pass(5);
    expect(new Set(timed.cluster.suspicions.map(({ reason }) => reason))).toEqual(new Set(["HELD_DRIFT"]));
    expect(timed.cluster.installed).toEqual([]);
  });

  it("keeps counting the time that a leader change takes", () => {
    const timed = new Timed();
    timed.cluster.crash(0);
    const { earlyMs, lateMs } = timed.pass(20);
    expect(earlyMs).toBeLessThan(300);
    expect(lateMs).toBeLessThan(5_000);
  });
});

describe("lease expiry with a Byzantine leader", () => {
  const LEADERS: [string, Partial<ClusterOptions>][] = [
    ["stable", {}],
    ["rotating", { rotation: 8 }],
  ];
  const lies: Record<string, (honestMs: number) => number | undefined> = {
    "reports no elapsed time": () => 0,
    "reports half of the elapsed time": (honestMs) => Math.min(honestMs, 500),
    "reports too much elapsed time": (honestMs) => honestMs + 400,
    "reports an hour in each batch": () => HOUR_MS,
    "omits the elapsed time and makes timestamps freeze and jump": () => undefined,
  };
  for (const [at, [name, lie]] of Object.entries(lies).entries()) {
    it.each(LEADERS.filter((_, index) => SOAK || index === at % 2))(
      `is at most 9 s off if a %s leader ${name}`,
      (_, options) => {
        const timed = new Timed(options);
        const { elapsedTime, time } = timed.core(0);
        const [elapsed, timestamp] = [elapsedTime.next.bind(elapsedTime), time.next.bind(time)];
        elapsedTime.next = () => lie(elapsed() ?? 0);
        let heldMs = 0;
        if (lie(0) === undefined) {
          time.next = () => {
            if (heldMs < timestamp() - 4_000) heldMs = timestamp() + 4_000;
            return Math.max(heldMs, timed.core(0).state.lastDecided.timestampMs);
          };
        }
        const { earlyMs, lateMs } = timed.pass(90, () => timed.cluster.random.chance(0.1) && timed.cluster.request());
        expect(earlyMs).toBeLessThan(9_000);
        expect(lateMs).toBeLessThan(7_000);
      },
    );
  }

  it.each(LEADERS)("is less than 7 s late if a %s leader proposes as rarely as allowed", (_, options) => {
    const timed = new Timed(options);
    const { elapsedTime, time } = timed.core(0);
    let proposedUs = 0;
    elapsedTime.next = () => {
      proposedUs = timed.cluster.nowUs;
      return 1_000;
    };
    Object.defineProperty(elapsedTime, "lags", { value: false });
    time.msUntil = () => Math.max(0, 3_700 - (timed.cluster.nowUs - proposedUs) / 1_000);
    expect(timed.pass(120).lateMs).toBeLessThan(7_000);
  });

  it("is at most 9 s early if the leader overstates the elapsed time after an outage", () => {
    const timed = new Timed();
    const { reportedMs } = timed;
    timed.core(0).elapsedTime.next = () => 4_000;
    timed.cluster.tick(600_000_000);
    timed.pass(10, () => timed.cluster.request());
    expect(timed.reportedMs - reportedMs).toBeLessThanOrEqual(10_000 + 9_000);
  });

  it("followers reject a batch with an elapsed-time field below protocol level 6", () => {
    let lies = false;
    const timed = new Timed({
      level: LEVEL_5,
      liar: (from, _, message) => {
        if (!lies || from !== 0 || message.type !== "PROPOSE") return [message];
        const batch = encodeBatch({ ...decodeBatch(fastCrypto, message.batch), requests: [], elapsedMs: 0 });
        return [{ ...message, batch }];
      },
    });
    expect(timed.cluster.suspicions).toEqual([]);
    lies = true;
    timed.pass(2);
    expect(timed.cluster.misbehaviour.map(({ code }) => code)).toContain("PROPOSE_LEVEL");
  });
});

describe("a follower's check of the elapsed lease time that batches report", () => {
  const batchOf = (elapsedMs: number): Batch => ({ instance: 1, timestampMs: 0, requests: [], elapsedMs });
  function follower() {
    const options = { requestTimeoutMs: 1_000, statusIntervalMs: 250 };
    const context = { nowUs: 0, options, level: () => LEVEL_6, wakeMs: () => 0, executedMs: () => 0 };
    const time = new ElapsedTime(context as unknown as ConstructorParameters<typeof ElapsedTime>[0]);
    time.noteHeartbeat(true);
    return { context, time };
  }

  it("is skipped in an idle cluster whose service needs no batch for a long time", () => {
    const { context, time } = follower();
    context.wakeMs = () => HOUR_MS;
    for (let heartbeat = 0; heartbeat < 24; heartbeat++) {
      context.nowUs += 250_000;
      time.noteHeartbeat(true);
    }
    time.decided(1_000, { own: false });
    expect([time.next(), time.overdueSinceUs]).toEqual([undefined, null]);
  });

  it("accepts the next batch right after a long catch-up, but no more time if further batches overstate it", () => {
    const { time } = follower();
    for (let batch = 0; batch < 600; batch++) time.decided(1_000, { own: false });
    expect(time.allows(batchOf(100), 0)).toBe(true);
    time.decided(2_000, { own: false });
    expect(time.allows(batchOf(1), 0)).toBe(false);
  });

  it.each([-50, 50])("accepts a leader whose clock drifts by %i ppm for a week", (millionths) => {
    const { context, time } = follower();
    let objections = 0;
    for (let batch = 0; batch < 7 * 86_400; batch++) {
      context.nowUs += 999_000 * (1 + millionths / 1e6);
      if (!time.allows(batchOf(999), 0) || time.overdueSinceUs !== null) objections++;
      time.decided(999, { own: false });
    }
    expect(objections).toBe(0);
  });
});

it("the digest of a batch covers its elapsed-time field, also if the batch has a large request", () => {
  const requests = [request({ commands: [put("k", "v".repeat(1_000))] }).bytes];
  const batches = [7, 8].map((elapsedMs) =>
    encodeBatch({ instance: 1, timestampMs: 2, requests, outlined: true, elapsedMs }),
  );
  expect(batches.map((bytes) => decodeBatch(fastCrypto, bytes).elapsedMs)).toEqual([7, 8]);
  expect(new Set(batches.map((bytes) => batchDigestOf(fastCrypto, bytes))).size).toBe(2);
  const hashed: number[] = [];
  batchDigestOf(fastCrypto, batches[0] as Uint8Array, (bytes) => {
    hashed.push(bytes.length);
    return fastCrypto.sha256(bytes);
  });
  expect(hashed).toEqual(requests.map(({ length }) => length));
});
