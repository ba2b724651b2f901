// Tier: simulation
/**
 * With rotating leaders, a member that sends just above the minimum bandwidth loses its turns (protocol section 5,
 * "Rotating leaders").
 */
import { expect, it } from "vitest";
import { variants } from "../../support/soak.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { limitedWrites } from "../service/limited-writes.ts";

const SLOW = 1;

interface Plan {
  readonly seed: number;
  readonly rotation: number;
  readonly mbit: number;
  readonly valueBytes: number;
}

/**
 * The slow member's own client writes large values in each of its turns. Returns the share of its throughput that
 * another client keeps.
 */
function shareWithSlowSender({ seed, rotation, mbit, valueBytes }: Plan, seconds: number): Promise<number> {
  const world = new FaultFreeWorld({ seed, rotation });
  world.network.distanceUs = () => 1_000;
  return world.play(seconds + 200, async () => {
    const [other, own] = await Promise.all([world.connect("other", 0), world.connect("own", 1)]);
    const leads = (): boolean => world.machines[2]?.replica?.core.leader === SLOW;
    const healthy = await world.writeRate([other], SECOND_US);
    while (!leads()) await other.put("w", "v");
    world.network.bandwidth.limit(SLOW, mbit, Number.POSITIVE_INFINITY);
    const untilUs = world.nowUs + seconds * SECOND_US;
    const attack = async (): Promise<void> => {
      while (world.nowUs < untilUs)
        await (leads() ? own.put("large", "v".repeat(valueBytes)) : world.scheduler.sleep(10_000));
    };
    const [rate] = await Promise.all([world.writeRate([other], seconds * SECOND_US), attack()]);
    return rate / healthy;
  });
}

it.each(
  variants<Plan, Plan>(
    [{ seed: 1, rotation: 100, mbit: 4.2, valueBytes: 700_000 }],
    [
      { seed: 2, rotation: 100, mbit: 4.2, valueBytes: 30_000 },
      { seed: 3, rotation: 300, mbit: 40, valueBytes: 1_400_000 },
    ],
  ),
)(
  "a leader that sends values of $valueBytes bytes at $mbit Mbit/s in each turn leaves others half of their throughput",
  async (plan) => {
    expect(await shareWithSlowSender(plan, 15)).toBeGreaterThan(0.5);
  },
);

it.each(variants([4], [1_000]))(
  "slow links at all members cost at most two leader changes with turns of %d instances",
  async (rotation) => {
    const outcome = await limitedWrites({ rotation, mbit: 5, valueBytes: 400_000, writers: 2, seconds: 40 });
    expect(outcome.leaderChanges).toBeLessThanOrEqual(2);
    expect(outcome.share).toBeGreaterThan(0.6);
  },
);
