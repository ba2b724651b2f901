// Tier: simulation
/** The message delays of puts and gets over distance, in virtual time (protocol section 4, "Distance"). */

import { expect, it } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import { searched, variants } from "../../support/soak.ts";
import { runSeed } from "../run.ts";
import { type Distances, DistantWorld } from "../service/distant-world.ts";
import { judgeService, SHARES, serviceWorld } from "../service/judge.ts";
import { limitedWrites } from "../service/limited-writes.ts";

type Load = (world: DistantWorld, sessions: Kv<string>[]) => Promise<number>;

async function roundTrips(distances: Distances, sessions: number, load: Load): Promise<number> {
  const world = new DistantWorld(distances);
  const result = await world.play(60, async () => load(world, await world.sessions(sessions)));
  expect(world.highestRegency).toBe(0);
  return result;
}

const closed: Load = (world, sessions) => world.closedLoop(sessions, 16);

it.each([
  { mode: "bft", clients: 1, least: 2.5 },
  { mode: "bft", clients: 10, least: 2.5 },
  { mode: "cft", clients: 10, least: 1.5 },
] as const)(
  "a put takes about $least round trips in $mode mode on a wide-area network (closed-loop clients: $clients)",
  async (row) => {
    expect(await roundTrips({ mode: row.mode, rttMs: 50 }, row.clients, closed)).toBeLessThan(row.least + 0.15);
  },
);

it("puts of ten closed-loop callers that share a session take about 2.5 round trips", async () => {
  const shared: Load = (world, [kv]) => closed(world, Array(10).fill(kv));
  expect(await roundTrips({ rttMs: 50 }, 1, shared)).toBeLessThan(2.65);
});

it("when closed-loop clients fill three batches, a put takes three consensus instances, with no extra batching delay", async () => {
  expect(await roundTrips({ rttMs: 50, consensus: { batchRequestsMax: 4 } }, 12, closed)).toBeLessThan(4.75);
});

it("the leader adds little batching delay at 300 ms round-trip time, which exceeds the longest time that it waits for clients", async () => {
  expect(await roundTrips({ rttMs: 300 }, 10, closed)).toBeLessThan(3.3);
});

it("on a wide-area network, a put that arrives at a random time waits about half a round trip for the leader's next proposal", async () => {
  const random: Load = (world, sessions) => world.randomArrivals(sessions, { perSecond: 100, count: 300 });
  expect(await roundTrips({ rttMs: 50 }, 4, random)).toBeLessThan(3.15);
});

it.each([
  { rttMs: 50, direct: true, to: "all replicas" },
  { rttMs: 0.5, direct: false, to: "the leader only" },
])(
  "with $rttMs ms between replicas, the leader advises distant clients to send their requests to $to",
  async ({ rttMs, direct }) => {
    await roundTrips({ rttMs, clientRttMs: () => 50 }, 2, async (world, sessions) => {
      const taken = await world.closedLoop(sessions, 4);
      expect(world.machines[0]?.replica?.leaderHint.current).toMatchObject({ collects: true, direct });
      return taken;
    });
  },
);

it("put latency stays under 1.8 round trips in crash mode when a consensus instance takes exactly as long as the replicas' timer tick", async () => {
  // An instance takes as long as the interval of the timers.
  const random: Load = (world, sessions) => world.randomArrivals(sessions, { perSecond: 5, count: 100 });
  expect(await roundTrips({ mode: "cft", rttMs: 50 }, 10, random)).toBeLessThan(1.8);
});

it("the first get of a session takes one round trip, even at 200 ms round-trip time", async () => {
  const first: Load = (world, [kv]) => world.roundTrips(async () => kv?.get("a"));
  expect(await roundTrips({ rttMs: 200 }, 1, first)).toBeLessThan(1.05);
});

it.each(
  variants([["writes now and then", "writes now and then"]], [["sends costly ordered counts", "counts, ordered"]]),
)(
  "on a wide-area network, other clients keep most of their write throughput with a client that %s",
  async (_, client) => {
    const plan = { seed: 1, n: 4, f: 1, mode: "bft", rotation: 0, delayUs: 25_000, sessions: 1 } as const;
    const odd = { ...plan, followers: [], leader: null, client };
    expect(await judgeService(serviceWorld(odd), odd)).toBeGreaterThan(SHARES.one);
  },
);

it("two followers that are closer to the leader than to each other stop forwarding a request once it is executed", async () => {
  expect((await runSeed({ seed: 900_174, distant: true })).failure).toBeNull();
}, 120_000);

it("closed-loop writers of large values use over 70% of a 10 Mbit/s uplink at 80 ms round-trip time", async () => {
  const outcome = await limitedWrites({
    mbit: 10,
    rttMs: 80,
    writers: 8,
    valueBytes: 100_000,
    seconds: searched(15, 8),
  });
  expect(outcome).toMatchObject({ leaderChanges: 0, errors: {} });
  expect(outcome.share).toBeGreaterThan(0.7);
});
