/**
 * When catch-up switches from the log to a checkpoint (protocol section 6, "Large gap"). Fetching itself is tested with
 * cores and whole replicas.
 */

import { describe, expect, it } from "vitest";
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { HistoryPoint } from "../../../protocol/base/position.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import { CatchUp, type CatchUpContext } from "../../../server/recovery/catch-up.ts";
import { GapPace, type LogProgress } from "../../../server/recovery/log-progress.ts";
import type { OtherHistory } from "../../../server/recovery/other-histories.ts";
import { CoreCluster } from "../../simulation/core-cluster.ts";
import { viewOfSize } from "../archive/fixture.ts";

const view = viewOfSize(4);
const OTHERS = [1, 2, 3];
const DIGEST = "\0".repeat(32) as Digest;
const START_US = 1_000_000;
const STEP_US = 100_000;

interface Setting extends Pick<CatchUpContext, "view">, Partial<Pick<CatchUpContext, "send" | "verify">> {
  emptyLagMax: number;
  outOfReachMs?: number;
  instance: number;
  durableUpTo?: number;
  nowUs(): number;
  beyondReach?(): void;
  compare?(member: number, theirs: HistoryPoint): void;
  otherHistory?(found: OtherHistory): void;
}

function catchUpWith(setting: Setting): CatchUp {
  const { view, instance, durableUpTo = 0, send = () => undefined, verify = () => undefined } = setting;
  const context: CatchUpContext = {
    view,
    viewAt: () => view,
    self: 0,
    crypto: nodeCrypto,
    options: { requestTimeoutMs: 1_000, ...setting },
    linkBytesPerSMin: 100_000,
    send,
    verify,
    get nowUs() {
      return setting.nowUs();
    },
    emit(effect) {
      if (effect.type === "transfer") setting.beyondReach?.();
      if (effect.type === "compareHistory") setting.compare?.(effect.member, effect);
      if (effect.type === "otherHistory") setting.otherHistory?.(effect);
    },
  };
  const chain = {
    lastDecided: { instance, digest: DIGEST },
    durableUpTo,
    executionLags: false,
    learn: () => undefined,
  };
  return new CatchUp(context, { number: 0 }, chain);
}

/**
 * When the log counts as out of reach, in microseconds after the start: three others are ahead and none has the next
 * batch.
 */
function givesUpAfter(outOfReachUs: number, untilUs: number, silent: number | null = null): number | null {
  let nowUs = START_US;
  let gaveUpUs: number | null = null;
  const asked: number[] = [];
  const catchUp = catchUpWith({
    view,
    emptyLagMax: Number.POSITIVE_INFINITY,
    nowUs: () => nowUs,
    instance: 5,
    outOfReachMs: outOfReachUs / 1_000,
    send: (to: number, message: Message) => {
      if (message.type === "FETCH_HISTORY") asked.push(to);
    },
    beyondReach: () => {
      gaveUpUs ??= nowUs - START_US;
    },
    verify: (checks, then) => then(checks.map(() => true)),
  });
  for (; nowUs <= START_US + untilUs; nowUs += STEP_US) {
    for (const from of OTHERS) {
      const status = {
        view: 0,
        regency: 0,
        decided: 10,
        digest: DIGEST,
        abstainingUntil: 0,
        signature: new Uint8Array(64),
      };
      catchUp.onStatus(from, { type: "STATUS", ...status });
    }
    catchUp.onTimers();
    for (const from of asked.splice(0).filter((id) => id !== silent)) {
      const nothing = { previous: DIGEST, batches: [], proof: null };
      catchUp.onHistory(from, { type: "HISTORY", view: 0, regency: 0, from: 6, ...nothing });
    }
  }
  return gaveUpUs;
}

it("a member that claims a short log and never answers does not keep a replica from its next transfer", () => {
  expect(givesUpAfter(5_000_000, 30_000_000, OTHERS[0])).not.toBeNull();
});

/** What an empty replica does when members with these heights connect, one every 100 ms, and when. */
function emptyAmong(
  heights: readonly number[],
  untilUs = 1_000_000,
): { does: "log" | "checkpoint" | "waits"; atUs: number } {
  let nowUs = START_US;
  const done: { does: "log" | "checkpoint"; atUs: number }[] = [];
  const catchUp = catchUpWith({
    view,
    emptyLagMax: 64,
    nowUs: () => nowUs,
    instance: 0,
    send: () => done.push({ does: "log", atUs: nowUs - START_US }),
    beyondReach: () => done.push({ does: "checkpoint", atUs: nowUs - START_US }),
  });
  for (; nowUs <= START_US + untilUs && done.length === 0; nowUs += STEP_US) {
    const here = heights.slice(0, Math.round((nowUs - START_US) / STEP_US) + 1);
    for (const [index, decided] of here.entries()) {
      const signature = new Uint8Array(64);
      const status = { view: 0, regency: 0, decided, digest: DIGEST, abstainingUntil: 0, signature };
      catchUp.onStatus(OTHERS[index] as number, { type: "STATUS", ...status });
    }
    catchUp.onTimers();
  }
  return done[0] ?? { does: "waits", atUs: untilUs };
}

describe("a replica that catches up from an empty state", () => {
  it("waits for a second peer and then fetches a checkpoint, instead of the first peer's whole log", () => {
    expect(emptyAmong([10_000, 10_000])).toEqual({ does: "checkpoint", atUs: 100_000 });
  });

  it("fetches a checkpoint although one peer understates its log length", () => {
    expect(emptyAmong([10_000, 0, 10_000])).toEqual({ does: "checkpoint", atUs: 200_000 });
  });

  it("fetches the short log of a new cluster although one peer overstates its length", () => {
    expect(emptyAmong([10_000, 30, 30])).toEqual({ does: "log", atUs: 200_000 });
  });

  it("fetches the log after 5 s if too few peers have connected", () => {
    expect(emptyAmong([10_000], 4_900_000).does).toBe("waits");
    expect(emptyAmong([10_000], 5_100_000).does).toBe("log");
  });
});

describe("the estimate of the remaining catch-up time", () => {
  const SECOND_US = 1_000_000;

  /** 10,000 instances are missing; `learned` and `decided` a second: is each estimate right within a factor of two? */
  function estimates(learned: (second: number) => number, decided: number): readonly boolean[] {
    const pace = new GapPace();
    const gaps = [10_000];
    while ((gaps.at(-1) ?? 0) > 0) gaps.push((gaps.at(-1) ?? 0) + decided - learned(gaps.length));
    return gaps.slice(0, -1).map((gap, second) => {
      pace.sample(second * SECOND_US, gap);
      const seconds = pace.secondsLeft(second * SECOND_US, gap);
      const left = gaps.length - 1 - second;
      return seconds !== null && seconds <= 2 * left && left <= 2 * seconds;
    });
  }

  it("accounts for instances that the cluster decides meanwhile", () => {
    expect(estimates(() => 300, 200).slice(1)).not.toContain(false);
  });

  it("adapts when catching up becomes faster", () => {
    // For 20 s instances are ten times as large. The estimate is right once the 10 s window has passed that point.
    expect(estimates((second) => (second < 20 ? 20 : 200), 0).slice(31)).not.toContain(false);
  });

  it("is absent while the gap is not shrinking", () => {
    const pace = new GapPace();
    pace.sample(0, 100);
    expect(pace.secondsLeft(SECOND_US, 120)).toBeNull();
  });
});

describe("a replica that catches up from its peers' logs", () => {
  it("reports progress while it is far behind, and none before or after", () => {
    const cluster = new CoreCluster({ n: 4, seed: 1 });
    const progress = () => cluster.replicas[3]?.core.catchUpProgress ?? null;
    for (const id of [0, 1, 2]) cluster.cut(3, id);
    for (let request = 0; request < 60; request++) {
      cluster.request();
      cluster.settle(2);
    }
    const missed = cluster.heights()[0] as number;
    expect([missed > 30, cluster.heights()[3], progress()]).toEqual([true, 0, null]);
    for (const id of [0, 1, 2]) cluster.reconnect(3, id);
    const seen: LogProgress[] = [];
    for (let step = 0; step < 20_000 && cluster.heights()[3] !== missed; step++) {
      cluster.randomStep();
      const now = progress();
      if (now) seen.push(now);
    }
    expect(seen.every(({ from, instance, to }) => from === 0 && instance <= to && to <= missed)).toBe(true);
    expect(seen.some(({ sources }) => sources.length > 0 && !sources.includes(3))).toBe(true);
    expect(new Set(seen.map(({ sinceUs }) => sinceUs)).size).toBe(1);
    const half = seen.filter(({ instance }) => instance > 0);
    expect(half.every(({ bytes }) => bytes > 0)).toBe(true);
    cluster.settle(5);
    expect([cluster.heights()[3], progress()]).toEqual([missed, null]);
  });
});

describe("a lagging replica whose next batch is in no peer's log", () => {
  it("requests a checkpoint as soon as all peers have answered that they lack it", () => {
    const soonUs = givesUpAfter(0, 5_000_000);
    expect(soonUs).not.toBeNull();
    expect(soonUs).toBeLessThan(3_000_000);
  });

  it("waits for the configured delay before requesting a checkpoint, as after a failed attempt", () => {
    const soonUs = givesUpAfter(0, 5_000_000) ?? 0;
    expect(givesUpAfter(5_000_000, soonUs + 4_900_000)).toBeNull();
    expect(givesUpAfter(5_000_000, soonUs + 6_000_000)).not.toBeNull();
  });
});

describe("a replica's check for a diverged history", () => {
  const OTHER = "\u0001".repeat(32) as Digest;
  const VIEWS = { bft: viewOfSize(4), seven: viewOfSize(7) } as const;

  /** What a replica at instance 5 concludes when peers report these digests for it, and then advance without it. */
  function found(
    of: keyof typeof VIEWS,
    digests: readonly Digest[],
  ): { prevails: number[]; evidence: number[]; transfers: number } {
    const prevails: number[] = [];
    const asked: number[] = [];
    let transfers = 0;
    let nowUs = START_US;
    const catchUp = catchUpWith({
      view: VIEWS[of],
      emptyLagMax: 64,
      nowUs: () => nowUs,
      instance: 5,
      send: (to: number, message: Message) => {
        if (message.type === "FETCH_HISTORY") asked.push(to);
      },
      beyondReach: () => {
        transfers++;
      },
      otherHistory: ({ instance, replicas }) => prevails.push(instance, ...replicas),
    });
    const say = (decided: number) => {
      for (const [index, digest] of digests.entries()) {
        const status = { view: 0, regency: 0, decided, digest, abstainingUntil: 0, signature: new Uint8Array(64) };
        catchUp.onStatus(index + 1, { type: "STATUS", ...status });
      }
    };
    say(5);
    const evidence = [...(catchUp.otherHistory?.replicas ?? [])];
    // The peers advance, and their logs no longer have instance 6.
    for (let step = 0; step < 20; step++, nowUs += STEP_US) {
      say(10);
      catchUp.onTimers();
      for (const from of asked.splice(0)) {
        const nothing = { previous: DIGEST, batches: [], proof: null };
        catchUp.onHistory(from, { type: "HISTORY", view: 0, regency: 0, from: 6, ...nothing });
      }
    }
    return { prevails, evidence, transfers };
  }

  /** What a replica at instance 50 concludes when peers stay behind it, each at `decided` with this digest. */
  function foundBehind(
    members: readonly { readonly decided: number; readonly digest: Digest }[],
    { untilUs = 2_000_000, durableUpTo = 50 } = {},
  ): { prevails: number[]; evidence: number[]; compared: number } {
    const prevails: number[] = [];
    let compared = 0;
    let nowUs = START_US;
    const catchUp: CatchUp = catchUpWith({
      view,
      emptyLagMax: 64,
      nowUs: () => nowUs,
      instance: 50,
      durableUpTo,
      compare: (member, theirs) => {
        compared++;
        catchUp.compared(member, theirs, DIGEST);
      },
      otherHistory: ({ instance, replicas }) => prevails.push(instance, ...replicas),
    });
    for (; nowUs < START_US + untilUs; nowUs += STEP_US) {
      for (const [index, position] of members.entries()) {
        const status = { view: 0, regency: 0, ...position, abstainingUntil: 0, signature: new Uint8Array(64) };
        catchUp.onStatus(index + 1, { type: "STATUS", ...status });
      }
      catchUp.onTimers();
    }
    return { prevails, evidence: [...(catchUp.otherHistory?.replicas ?? [])], compared };
  }

  it("detects rolled-back peers with a different history while they are still behind this replica", () => {
    const other = (decided: number) => ({ decided, digest: OTHER });
    expect(foundBehind([other(9), other(9), other(9)])).toMatchObject({ prevails: [9, 1, 2, 3] });
    // Peers at different instances may not share one history, so this only raises an alarm.
    expect(foundBehind([other(9), other(11), other(10)])).toMatchObject({ prevails: [], evidence: [1, 2, 3] });
    expect(foundBehind([other(9), { decided: 9, digest: DIGEST }])).toMatchObject({ prevails: [], evidence: [] });
  });

  it("reads the local log at most once a second to compare it with a lagging peer", () => {
    expect(foundBehind([{ decided: 9, digest: DIGEST }], { untilUs: 10_000_000 }).compared).toBeLessThanOrEqual(10);
    expect(foundBehind([{ decided: 50, digest: DIGEST }]).compared).toBe(0);
  });

  it("compares only instances that are durable in the local log", () => {
    expect(foundBehind([{ decided: 9, digest: DIGEST }], { durableUpTo: 9 }).compared).toBe(1);
    expect(foundBehind([{ decided: 9, digest: DIGEST }], { durableUpTo: 8 }).compared).toBe(0);
  });

  it("ignores different digests from up to f peers", () => {
    expect(found("bft", [OTHER, DIGEST, DIGEST])).toEqual({ prevails: [], evidence: [], transfers: 1 });
    expect(found("seven", [OTHER, OTHER])).toMatchObject({ prevails: [], evidence: [] });
  });

  it("records evidence but keeps the local state if f+1 peers report a different digest", () => {
    expect(found("bft", [OTHER, OTHER])).toEqual({ prevails: [], evidence: [1, 2], transfers: 0 });
  });

  it("reports once that the cluster has another history if a quorum has a different digest", () => {
    expect(found("bft", [OTHER, OTHER, OTHER])).toMatchObject({ prevails: [5, 1, 2, 3], evidence: [1, 2, 3] });
    expect(found("seven", [OTHER, OTHER, OTHER, OTHER])).toMatchObject({ prevails: [] });
  });
});
