// Tier: simulation
/**
 * Slow links, slow disks and backlogs cause backpressure, not leader changes (protocol section 5, "Slow links and
 * disks").
 */
import { describe, expect, it } from "vitest";
import { variants } from "../../support/soak.ts";
import type { Machine } from "../machine.ts";
import { type Congestion, congested } from "../service/congestion.ts";
import { type FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const SLOW = { mbit: 5, rttMs: 10, valueBytes: 700_000, bystanderTimeoutMs: 20_000 };
const RELIABLE = { leaderChanges: 0, errors: {}, bystander: { failed: 0 } };

describe("a correct leader on a congested network", () => {
  type Load = [name: string, load: Congestion, share: number];
  it.each(
    variants<Load, Load>(
      [
        [
          "one writer of large values in crash mode",
          { mode: "cft", replicas: 3, mbit: 10, valueBytes: 500_000, seconds: 6 },
          0.75,
        ],
        ["an active lease and instances that take several seconds", { ...SLOW, writers: 2, lease: true }, 0.7],
      ],
      [
        ["one writer of large values", { mbit: 20, valueBytes: 700_000, seconds: 6 }, 0.8],
        ["many writers", { mbit: 10, valueBytes: 100_000, writers: 20, seconds: 5 }, 0.8],
      ],
    ),
  )("is not replaced, and uses most of its link's bandwidth, with %s", async (_, load, share) => {
    const outcome = await congested(load);
    expect(outcome).toMatchObject(RELIABLE);
    expect(outcome.suspicions).toEqual({});
    expect(outcome.share).toBeGreaterThan(share);
    expect(outcome.amplification).toBeLessThan(1.1);
  });

  type Obstacle = [name: string, load: Congestion];
  it.each(
    variants<Obstacle, Obstacle>(
      [
        ["disk syncs that take 2.5 s", { ...SLOW, valueBytes: 100, syncMs: 2_500, lease: true }],
        [
          "a slow member in every quorum",
          { ...SLOW, mbit: 50, siteMbit: { 1: 4 }, stopped: 2, valueBytes: 1_400_000, seconds: 4 },
        ],
        [
          "a closed-loop writer at 100 ms round-trip time in crash mode",
          { mode: "cft", replicas: 3, mbit: 10, valueBytes: 100_000, rttMs: 100, seconds: 12, seed: 786290379 },
        ],
        ["a writer that cannot reach the leader", { ...SLOW, detour: true, seconds: 1 }],
        [
          "a 20 s backlog of large values",
          { ...SLOW, valueBytes: 100, rttMs: 100, seconds: 1, crowd: { clients: 6, valueBytes: 700_000 } },
        ],
      ],
      [
        [
          "a 20 s backlog of small batches",
          {
            ...SLOW,
            valueBytes: 100,
            rttMs: 250,
            consensus: { batchRequestsMax: 1 },
            crowd: { clients: 60, valueBytes: 600 },
            bystanderTimeoutMs: 60_000,
          },
        ],
      ],
    ),
  )("is not replaced despite %s", async (_, load) => {
    const outcome = await congested(load);
    expect(outcome).toMatchObject(RELIABLE);
    expect(outcome.suspicions).toEqual({});
  });
});

describe("a leader failure in the middle of sending a large proposal", () => {
  const cutOff = (world: FaultFreeWorld) =>
    world.network.block(
      [1, 2, 3].map((other) => [0, other] as const),
      60 * SECOND_US,
    );
  it.each<[string, number, (world: FaultFreeWorld) => void]>([
    ["crashes", 2.3, (world) => (world.machines[0] as Machine).crash({ keep: "all", linger: false })],
    ["is cut off", 2.3, cutOff],
    ["slows to a trickle", 15, (world) => world.network.bandwidth.limit(0, 0.4, 5)],
  ])("a leader that %s is replaced within %d s, by a single leader change", async (_, seconds, fault) => {
    let regency = 0;
    const onLoad = async (world: FaultFreeWorld): Promise<void> => {
      await world.scheduler.sleep(1.5 * SECOND_US);
      expect(world.links.queuedBytes(0, 1)).toBeGreaterThan(500_000);
      fault(world);
      await world.scheduler.sleep(seconds * SECOND_US);
      regency = world.highestRegency;
    };
    const outcome = await congested({ ...SLOW, seconds: seconds + 2, onLoad });
    expect(regency).toBe(1);
    expect(outcome).toMatchObject({ ...RELIABLE, leaderChanges: 1 });
  });
});
