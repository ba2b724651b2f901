/** The search for progress (test/simulation/progress/): a few seeds, and the plans with which it has found bugs. */
import { describe, expect, it } from "vitest";
import { SEARCH_MS_MAX, SEED, searched } from "../../support/soak.ts";
import { judge } from "../progress/judge.ts";
import { drawPlan, type FaultyPlan, type HealthyPlan } from "../progress/plan.ts";
import type { Policy } from "../progress/policy.ts";

const FOUR = { seed: 1, mode: "bft", n: 4, rotation: 0 } as const;
const SMALL_PUTS = { clients: 4, callers: 1, valueBytes: 100, pauseMs: 170, signed: false };
const ALL_PEERS = 0b1111;

function faultyLeader(policy: Partial<Policy>): FaultyPlan {
  const quiet = { rules: [], noise: [], pace: null, emptyEveryMs: 0, asksForChange: false, load: null };
  const calls = { callers: 1, startMs: 3_000, valueBytes: 1 };
  const whole: Policy = { ...quiet, answers: "all", ignores: "none", ...policy };
  return { type: "faulty", ...FOUR, rttMs: 10, faulty: [0], policy: whole, ...calls };
}

it.each(["bft", "cft"] as const)(
  "random load and fault plans meet the liveness checks in mode %s",
  async (mode) => {
    for (let seed = SEED; seed < SEED + searched(50, 8); seed++) {
      const plan = drawPlan(seed, mode);
      expect((await judge(plan)).failure, JSON.stringify(plan)).toBeNull();
    }
  },
  SEARCH_MS_MAX,
);

describe("a leader that ignores a small put is replaced within the maximum wait", () => {
  it.each<[string, Partial<Policy>, number]>([
    [
      "while it sends its own large puts at the minimum rate",
      {
        pace: { peers: ALL_PEERS, mbit: 1.4 },
        load: { clients: 4, callers: 1, valueBytes: 1_400_000, pauseMs: 100, signed: true },
      },
      12,
    ],
    ["while it decides an empty batch just before each deadline", { emptyEveryMs: 1_500, answers: "none" }, 6],
  ])("%s", async (_, policy, leastS) => {
    const { failure, leaderChanges, longestUs } = await judge(faultyLeader({ ignores: "all", ...policy }));
    expect({ failure, leaderChanges }).toEqual({ failure: null, leaderChanges: 1 });
    expect(longestUs / 1e6, "the leader did use its excuses").toBeGreaterThan(leastS);
  });
});

it("a follower keeps up in crash mode although the leader sends it no batches", async () => {
  const rules = [{ peers: 0b100, group: "batches", action: "drop", delayMs: 0, share: 1 } as const];
  const load = { ...SMALL_PUTS, clients: 9, pauseMs: 100, signed: true };
  const plan = faultyLeader({ rules, load, answers: "unreachable" });
  expect((await judge({ ...plan, mode: "cft", n: 3, rttMs: 2 })).failure).toBeNull();
});

describe("a correct leader is not replaced", () => {
  it.each<[string, Partial<HealthyPlan>]>([
    ["in crash mode at 300 ms round-trip time", { mode: "cft", n: 3, links: { rttMs: 300, lossRate: 0, mbit: null } }],
    ["at 400 ms round-trip time with 2% packet loss", { links: { rttMs: 400, lossRate: 0.02, mbit: 20 } }],
    [
      "when lost packets pause its large proposals",
      {
        seed: 658,
        links: { rttMs: 300, lossRate: 0.02, mbit: 5 },
        load: { ...SMALL_PUTS, callers: 4, valueBytes: 167_200, pauseMs: 0 },
      },
    ],
    [
      "when a fetched batch takes longer to arrive than the retry interval",
      {
        seed: 1021,
        links: { rttMs: 400, lossRate: 0.02, mbit: 5 },
        load: { ...SMALL_PUTS, clients: 10, valueBytes: 125_400 },
      },
    ],
    [
      "when packet loss slows a proposal to a third of the average rate",
      {
        seed: 2_141_959_654,
        links: { rttMs: 400, lossRate: 0.02, mbit: 5 },
        load: { ...SMALL_PUTS, clients: 30, valueBytes: 125_400, pauseMs: 0 },
      },
    ],
    ["in its first turn as a rotating leader at 400 ms round-trip time", { rotation: 1_000 }],
  ])("%s", async (_, plan) => {
    const links = { rttMs: 400, lossRate: 0, mbit: null };
    expect((await judge({ type: "healthy", ...FOUR, links, load: SMALL_PUTS, ...plan })).failure).toBeNull();
  });
});
