/**
 * The last replica of a cluster recovers over links of limited bandwidth, while a client writes five times a second.
 */
import type { Mode } from "../../../protocol/ordering/view.ts";
import { BYTES_PER_MBIT } from "../bandwidth.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";

const DEFAULTS = {
  seed: 1,
  replicas: 4,
  mbit: 5,
  rttMs: 0,
  lossRate: 0,
  megabytes: 10,
  valueBytes: 100_000,
  writeBytes: 1,
  keepsDisk: false,
};
const STEP_US = 200_000;
/** Enough for an empty replica to prefer a checkpoint. */
const INSTANCES_MIN = 70;

export interface LimitedRecovery extends Partial<typeof DEFAULTS> {
  readonly mode?: Mode;
  /** By replica, instead of `mbit`. */
  readonly siteMbit?: Readonly<Record<number, number>>;
  readonly listener?: (line: string) => void;
}

export interface RecoveryOutcome {
  readonly seconds: number;
  /** What the replica's link needs for the values. */
  readonly linkSeconds: number;
  /** Bytes sent to the replica for each byte of these values. */
  readonly amplification: number;
  readonly leaderChanges: number;
  /** How far each estimate of the remaining seconds was too high. */
  readonly estimateErrors: readonly number[];
}

export function limitedRecovery(options: LimitedRecovery): Promise<RecoveryOutcome> {
  const plan = { ...DEFAULTS, ...options };
  const { seed, replicas: n, mode = "bft", listener } = plan;
  const f = Math.floor((n - 1) / (mode === "bft" ? 3 : 2));
  const world = new FaultFreeWorld({ seed, n, f, mode, ...(listener ? { listener } : {}) });
  const mbitOf = ({ number }: Machine): number => plan.siteMbit?.[number] ?? plan.mbit;
  return world.play(3_000, async () => {
    const late = world.machines.at(-1) as Machine;
    const kv = await world.connect("writer", 0);
    // Until all have taken their first checkpoint.
    await world.scheduler.sleep(2 * (n + 1) * SECOND_US);
    late.crash({ keep: "all", linger: false });
    if (!plan.keepsDisk) late.disk.lose();
    while (!plan.keepsDisk && world.decided < INSTANCES_MIN) await kv.put("small", "1");
    let bytes = 0;
    for (; bytes < plan.megabytes * 1e6; bytes += plan.valueBytes)
      await kv.put(`k/${bytes}`, "v".repeat(plan.valueBytes));
    for (const machine of world.machines) world.network.bandwidth.limit(machine.number, mbitOf(machine));
    world.network.distanceUs = () => plan.rttMs * 500;
    world.network.lossRate = plan.lossRate;
    let sent = 0;
    world.links.onSent = (_machine, peer, payload) => {
      if (peer === late.self) sent += payload.length;
    };
    const { nowUs: sinceUs, highestRegency } = world;
    const expectedUs: number[] = [];
    late.start();
    while (!late.replica || late.replica.core.forgotten || late.replica.core.lastDecided < world.decided - 1) {
      await Promise.all([kv.put("small", "v".repeat(plan.writeBytes)), world.scheduler.sleep(STEP_US)]);
      const left = late.host?.recovery?.secondsLeft;
      if (left) expectedUs.push(world.nowUs + left * SECOND_US);
    }
    return {
      seconds: (world.nowUs - sinceUs) / SECOND_US,
      linkSeconds: bytes / (mbitOf(late) * BYTES_PER_MBIT),
      amplification: sent / bytes,
      leaderChanges: world.highestRegency - highestRegency,
      estimateErrors: expectedUs.map((atUs) => (atUs - world.nowUs) / SECOND_US),
    };
  });
}
