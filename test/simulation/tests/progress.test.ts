// Tier: simulation
/** The search for progress (test/simulation/progress/): its means, and the plans with which it has found bugs. */
import { describe, expect, it } from "vitest";
import { variants } from "../../support/soak.ts";
import type { Accusation } from "../progress/accusation.ts";
import type { Backlog } from "../progress/backlog.ts";
import { CALL_KINDS } from "../progress/bounds.ts";
import type { Forgery } from "../progress/forgery.ts";
import { judge, type Occurred } from "../progress/judge.ts";
import { drawPlan, type FaultyPlan, type HealthyPlan } from "../progress/plan.ts";
import { formatPlan, parsePlan } from "../progress/plan-text.ts";
import { HONEST, MUTE, type Policy } from "../progress/policy.ts";
import { PROVOKER } from "../progress/provocation.ts";
import { allowsChanges } from "../progress/stable-leader.ts";

const FOUR = { seed: 1, mode: "bft", n: 4, rotation: 0 } as const;
const SMALL_PUTS = { clients: 4, callers: 1, valueBytes: 100, pauseMs: 170, signed: false };
const ALL_PEERS = 0b1111;
const OWN_PUT: Forgery = {
  source: "own",
  content: "put",
  bytes: 2_000,
  numbering: "next",
  validFor: ALL_PEERS,
  signed: false,
  envelope: "intact",
  route: "batch",
  peers: ALL_PEERS,
  count: 1,
  everyMs: 2_000,
};

function faultyLeader(policy: Partial<Policy>): FaultyPlan {
  const calls = ["put", "put", "read", "put", "put", "read"] as const;
  const client = { calls, callers: 1, startMs: 3_000, valueBytes: 1 };
  const fault = { faulty: [0], policy: { ...HONEST, ...policy }, deadlinesOnly: false };
  return { type: "faulty", ...FOUR, rttMs: 10, ...fault, ...client };
}

function expectAtLeast(occurred: Occurred, least: Partial<Occurred>): void {
  for (const [name, count] of Object.entries(least))
    expect(occurred[name as keyof Occurred], `${name} in ${JSON.stringify(occurred)}`).toBeGreaterThanOrEqual(count);
}

describe("the search for progress", () => {
  it("times every kind of call", async () => {
    const calls = CALL_KINDS.filter((kind) => kind !== "recovery");
    const removal = await judge({ ...faultyLeader({}), n: 5, calls });
    const recovery = await judge({ ...faultyLeader({}), n: 7, calls: ["recovery"] });
    expect([removal.failure, recovery.failure]).toEqual([null, null]);
    expect(Object.keys({ ...removal.waitsUs, ...recovery.waitsUs })).toEqual(CALL_KINDS);
  });

  it.each(["batch", "forward", "announce"] as const)("forges requests that replicas accept by %s", async (route) => {
    const plan = faultyLeader({ forgeries: [{ ...OWN_PUT, route }] });
    const { failure, occurred } = await judge({ ...plan, faulty: [route === "batch" ? 0 : 1] });
    expect(failure).toBeNull();
    expectAtLeast(occurred, { forgedRequests: 1, batchBytesMax: OWN_PUT.bytes });
  });

  it.each([1_500, 12_000])("gains no leader change by a FORWARD that the leader evicts %i ms later", async (gapMs) => {
    const provocation = { gapMs, fillers: 4_400, waitMs: 45_000 };
    const plan = { ...faultyLeader(MUTE), faulty: [PROVOKER], provocation, startMs: 0 };
    expect(await judge(plan)).toMatchObject({ failure: null, leaderChanges: 0 });
  });

  it("leaves a leader with wrong envelopes to the deadlines in a plan that asks for it, and only there", async () => {
    const plan = faultyLeader({ forgeries: [{ ...OWN_PUT, validFor: 0 }], resignsAfterMs: null });
    const late = await judge({ ...plan, deadlinesOnly: true });
    const early = await judge(plan);
    expect([late.failure, early.failure]).toEqual([null, null]);
    expect(late.longestUs).toBeGreaterThan(early.longestUs + 1_000_000);
  });

  it("prints plans that it can read again", () => {
    for (let seed = 1; seed <= 50; seed++)
      expect(parsePlan(formatPlan(drawPlan(seed, "bft")))).toEqual(drawPlan(seed, "bft"));
  });
});

describe("a leader that ignores a small put", () => {
  it.each<[string, Partial<Policy>, number, Partial<Occurred>]>([
    [
      "while it proposes its own large puts at the slowest tolerated rate",
      {
        pace: { peers: ALL_PEERS, mbit: 1.4 },
        load: { clients: 4, callers: 1, valueBytes: 1_400_000, pauseMs: 100, signed: true },
      },
      12,
      { batchBytesMax: 1_400_000 },
    ],
    [
      "while it decides an empty batch just before each deadline",
      { emptyEveryMs: 1_500, answers: "none" },
      6,
      { emptyBatches: 4 },
    ],
  ])("is replaced within the guaranteed time, even %s", async (_, policy, leastS, least) => {
    const { failure, leaderChanges, longestUs, occurred } = await judge(faultyLeader({ ignores: "all", ...policy }));
    expect({ failure, leaderChanges }).toEqual({ failure: null, leaderChanges: 1 });
    expect(longestUs / 1e6, "the leader did use its excuses").toBeGreaterThan(leastS);
    expectAtLeast(occurred, { ignoredRequests: 1, ...least });
  });
});

describe("a call succeeds within its bound", () => {
  const censor = { ignores: "all", emptyEveryMs: 1_500, resignsAfterMs: null } as const;
  const madeUp: Forgery = { ...OWN_PUT, source: "madeUp", content: "expiredStatement", count: 16, everyMs: 0 };
  const filling: Forgery = { ...OWN_PUT, content: "commands", bytes: 40_000, route: "forward", validFor: "receiver" };
  const results: Forgery = { ...OWN_PUT, content: "results", count: 8, everyMs: 0 };
  const wrapping = { ...censor, forgeries: [madeUp] };

  it.each<[string, Partial<Policy>, Partial<FaultyPlan>]>([
    ["a large put, although the leader makes up accounts", wrapping, { calls: ["put2kB"] }],
    ["the leader's removal, although it makes up accounts", wrapping, { n: 5, calls: ["removal"] }],
    [
      "a statement, although the leader serves nine accounts of its own instead",
      { ...censor, forgeries: [{ ...OWN_PUT, everyMs: 0 }] },
      { calls: ["statement"] },
    ],
    [
      "a large put, although the leader fills the followers' queues",
      { ...censor, ignoredClasses: ["large"], emptyEveryMs: 700, forgeries: [filling] },
      { calls: ["put", "put300kB"], callers: 3 },
    ],
    [
      "an ordered read, although the leader fills each batch's results",
      { forgeries: [results] },
      { calls: ["orderedRead"] },
    ],
  ])("for %s", async (_, policy, changes) => {
    const { failure, occurred } = await judge({ ...faultyLeader(policy), ...changes });
    expect(failure).toBeNull();
    expectAtLeast(occurred, { forgedRequests: 1 });
  });
});

describe("a call succeeds within its bound, although the leader", () => {
  const quiet = { emptyEveryMs: 1_500, resignsAfterMs: null } as const;
  const censor = { ...quiet, ignores: "all" } as const;
  const accusation: Accusation = { trigger: "start", delayMs: 300, proposesTo: 0b10, stopsTo: 0b10, named: "victim" };
  const late: Accusation = { ...accusation, trigger: "call", delayMs: 19_000, proposesTo: 0b1000, stopsTo: ALL_PEERS };
  const backlog: Backlog = {
    trigger: "call",
    peers: ALL_PEERS,
    hoards: true,
    smallRequests: 9,
    largeRequests: 0,
    largeBytes: 2_090_000,
    largeRoute: "client",
    announces: true,
    forwardsCall: true,
    servesAfterMs: 1_700,
    servesLargeAfterMs: null,
  };

  it.each<[string, Partial<Policy>, Partial<FaultyPlan>, Partial<Occurred>]>([
    [
      "makes one follower name the client, and withholds the replies that it collects",
      { ...quiet, accusations: [accusation], collects: true, answers: "none" },
      { calls: ["put"] },
      { namingStops: 1 },
    ],
    [
      "ignores it, and makes one follower name the client just after it has queued the request",
      { ...censor, emptyEveryMs: 700, accusations: [{ ...accusation, trigger: "call" }] },
      { calls: ["put"], deadlinesOnly: true },
      { namingStops: 1, ignoredRequests: 1 },
    ],
    [
      "ignores it, and orders an old UPGRADE with its session and sequence number",
      {
        ...censor,
        emptyEveryMs: 700,
        forgeries: [{ ...OWN_PUT, source: "twin", content: "foundingUpgrade", everyMs: 0 }],
      },
      { calls: ["put"] },
      { twinRequests: 2, ignoredRequests: 1 },
    ],
    [
      "accuses the client just before the backstop, and gives the next leader a large put that only it can authenticate",
      {
        ...censor,
        emptyEveryMs: 700,
        accusations: [{ ...late, stale: true, baitBytes: 2_090_000, fallsSilent: true }],
      },
      { calls: ["put"], deadlinesOnly: true },
      { namingStops: 1, forgedRequests: 1, ignoredRequests: 1 },
    ],
    [
      "ignores it in cautious mode, makes one follower name the client, and floods the others with small requests",
      {
        ignores: "all",
        resignsAfterMs: null,
        accusations: [{ ...accusation, delayMs: 0, proposesTo: 0b1000, stopsTo: 0b1000 }],
        forgeries: [
          {
            ...OWN_PUT,
            bytes: 1,
            validFor: "receiver",
            route: "forward",
            peers: 0b101,
            count: 40,
            everyMs: 50,
            floods: true,
          },
        ],
      },
      { cautious: true, rttMs: 2, faulty: [1], calls: ["put"], startMs: 1_000 },
      { cautiousReplicas: 4, namingStops: 1, forgedRequests: 1_000, ignoredRequests: 1 },
    ],
    [
      "forwards the client's aborted puts ahead of it",
      { ...censor, backlog },
      { calls: ["put300kB"], abandoned: { puts: 5, valueBytes: 300_000, way: "abort", pauseMs: 20_000 } },
      { hoardedRequests: 5, forgedRequests: 9, ignoredRequests: 1 },
    ],
    [
      "fills the followers' memory with urgent requests that it leaves pending",
      { ...censor, backlog: { ...backlog, trigger: "start", largeRequests: 4 } },
      { calls: ["put300kB"], inFlightBytesMax: 4 * 1024 * 1024 },
      { forgedRequests: 13, pendingBytesMax: 2_090_000, ignoredRequests: 1 },
    ],
  ])("%s", async (_, policy, changes, least) => {
    const { failure, occurred } = await judge({ ...faultyLeader(policy), ...changes });
    expectAtLeast(occurred, least);
    expect(failure).toBeNull();
  });
});

it("a small put succeeds within its bound, although two of seven members ignore it as consecutive leaders", async () => {
  const plan = faultyLeader({ ignores: "all", emptyEveryMs: 1_500 });
  const { failure, leaderChanges, longestUs } = await judge({ ...plan, n: 7, faulty: [0, 1], deadlinesOnly: true });
  expect({ failure, leaderChanges }).toEqual({ failure: null, leaderChanges: 2 });
  expect(longestUs / 1e6, "both backstops expired").toBeGreaterThan(2 * 32);
});

it("a replica recovers in an idle cluster, although the leader withholds the empty batches", async () => {
  const rules = [{ peers: 0b111_1111, group: "batches", action: "old", delayMs: 900, share: 1 }] as const;
  const plan = faultyLeader({ rules, resignsAfterMs: null });
  const { failure, leaderChanges } = await judge({ ...plan, n: 7, calls: ["recovery"] });
  expect({ failure, leaderChanges }).toEqual({ failure: null, leaderChanges: 1 });
});

it("a client in debt that sends the leader an expired version of each request causes at most one leader change", async () => {
  const equivocation = { debt: "forbidden", peers: "leader", deadline: "past", gapMs: 150, pauseMs: 4_000 } as const;
  const links = { rttMs: 2, lossRate: 0, mbit: null };
  const { failure, occurred } = await judge({ type: "healthy", ...FOUR, links, load: SMALL_PUTS, equivocation });
  expectAtLeast(occurred, { equivocations: 2 });
  expect(failure).toBeNull();
});

it("a client that resends a request outside its window to single replicas causes at most one leader change", async () => {
  const steps = [
    { followers: 0b1110, delayMs: 1_200 },
    { followers: 0b0100, delayMs: 1_200 },
    { followers: 0b1000, delayMs: 1_200 },
    { followers: 0b0010, delayMs: 3_000 },
    { followers: 0b0100, delayMs: 3_000 },
  ];
  const links = { rttMs: 2, lossRate: 0, mbit: null };
  const resending = { request: "outsideWindow", steps } as const;
  const { failure, occurred } = await judge({ type: "healthy", ...FOUR, links, load: SMALL_PUTS, resending });
  expect(failure).toBeNull();
  expectAtLeast(occurred, { resentCopies: 36 });
});

it("the search allows no leader change without a fault, even with large values on the longest lossy links", () => {
  const links = { rttMs: 400, lossRate: 0.02, mbit: null };
  const plan: HealthyPlan = { type: "healthy", ...FOUR, links, load: { ...SMALL_PUTS, valueBytes: 125_000 } };
  expect([0, 1].map((regency) => allowsChanges(plan, regency))).toEqual([true, false]);
});

it("a follower keeps up in crash mode although the leader sends it no batches", async () => {
  const rules = [{ peers: 0b100, group: "batches", action: "drop", delayMs: 0, share: 1 } as const];
  const load = { ...SMALL_PUTS, clients: 9, pauseMs: 100, signed: true };
  const plan = faultyLeader({ rules, load, answers: "unreachable" });
  const { failure, occurred } = await judge({ ...plan, mode: "cft", n: 3, rttMs: 2 });
  expect(failure).toBeNull();
  expectAtLeast(occurred, { loadPuts: 100, alteredMessages: 100, fetches: 10 });
});

describe("a correct leader", () => {
  type Row = [string, Partial<HealthyPlan>];
  it.each(
    variants<Row, Row>(
      [
        [
          "in crash mode at 300 ms round-trip time",
          { mode: "cft", n: 3, links: { rttMs: 300, lossRate: 0, mbit: null } },
        ],
        ["at 400 ms round-trip time with 2% packet loss", { links: { rttMs: 400, lossRate: 0.02, mbit: 20 } }],
        ["in its first turn as a rotating leader at 400 ms round-trip time", { rotation: 1_000 }],
      ],
      [
        [
          "with 2% packet loss at 300 ms round-trip time and 16 concurrent large puts",
          {
            seed: 658,
            links: { rttMs: 300, lossRate: 0.02, mbit: 5 },
            load: { ...SMALL_PUTS, callers: 4, valueBytes: 167_200, pauseMs: 0 },
          },
        ],
        [
          "with 2% packet loss at 400 ms round-trip time and 10 concurrent large puts",
          {
            seed: 1021,
            links: { rttMs: 400, lossRate: 0.02, mbit: 5 },
            load: { ...SMALL_PUTS, clients: 10, valueBytes: 125_400 },
          },
        ],
        [
          "with 2% packet loss at 400 ms round-trip time and 30 concurrent large puts",
          {
            seed: 2_141_959_654,
            links: { rttMs: 400, lossRate: 0.02, mbit: 5 },
            load: { ...SMALL_PUTS, clients: 30, valueBytes: 125_400, pauseMs: 0 },
          },
        ],
      ],
    ),
  )("is not replaced %s", async (_, changes) => {
    const distant = { rttMs: 400, lossRate: 0, mbit: null };
    const plan: HealthyPlan = { type: "healthy", ...FOUR, links: distant, load: SMALL_PUTS, ...changes };
    const { links, load } = plan;
    const { failure, leaderChanges, longestUs, occurred } = await judge(plan);
    expect({ failure, leaderChanges }).toEqual({ failure: null, leaderChanges: 0 });
    expect(longestUs / 1_000, "a put takes several round trips").toBeGreaterThan(1.5 * links.rttMs);
    expectAtLeast(occurred, { loadPuts: load.clients * load.callers, batchBytesMax: load.valueBytes });
    if (links.lossRate > 0) expectAtLeast(occurred, { lossPauses: 5 });
  });
});
