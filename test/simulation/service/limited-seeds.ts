/** Seeds that saturate the links of a cluster without faults, and judge what it sends. */
import { ROTATION_DEFAULT } from "../../../protocol/ordering/view.ts";
import { BYTES_PER_MBIT } from "../bandwidth.ts";
import { Violation } from "../contract.ts";
import { seeded } from "../random.ts";
import type { FaultFreeWorld } from "./fault-free-world.ts";
import { type LimitedWrites, limitedWrites } from "./limited-writes.ts";

const SALT = 0x51b27;
const SHARE = 0.02;
const AMPLIFICATION_MAX = 1.4;
/** Through the leader's uplink; it bounds the real time of a seed. */
const RUN_BYTES = 25e6;
const RUN_SECONDS_MAX = 12;
/** A small put may wait for two large ones, and has 5 s. */
const VALUE_SECONDS_MAX = 1.7;
/** The writer has 30 s for each put. */
const BACKLOG_SECONDS_MAX = 14;

export function isLimitedSeed(seed: number): boolean {
  return seeded(seed ^ SALT).chance(SHARE);
}

export function drawLimitedWrites(seed: number): LimitedWrites {
  const random = seeded(seed);
  const replicas = random.pick([3, 4, 4, 4, 7]);
  const mode = replicas === 3 ? "cft" : "bft";
  const rotation = mode === "bft" && random.chance(0.2) ? ROTATION_DEFAULT : 0;
  const mbit = random.pick([5, 10, 20, 50]);
  const bytesPerS = (mbit * BYTES_PER_MBIT) / (replicas - 1);
  const sizes = [30_000, 100_000, 400_000, 1_400_000];
  const valueBytes = random.pick(sizes.filter((bytes) => bytes <= VALUE_SECONDS_MAX * bytesPerS));
  const backlogBytes = Math.min(BACKLOG_SECONDS_MAX * bytesPerS, RUN_BYTES / (replicas - 1));
  const writers = Math.min(random.pick([1, 4, 50]), Math.floor(backlogBytes / valueBytes));
  const seconds = Math.min(RUN_SECONDS_MAX, RUN_BYTES / (mbit * BYTES_PER_MBIT));
  const rttMs = random.pick([0, 20, 100]);
  const siteMbit = rotation === 0 && random.chance(0.25) ? { [replicas - 1]: 5 } : {};
  return { seed, replicas, mode, rotation, mbit, siteMbit, valueBytes, writers, seconds, rttMs };
}

/** @throws Violation */
export async function judgeLimitedWrites(world: FaultFreeWorld, plan: LimitedWrites): Promise<void> {
  const outcome = await limitedWrites(plan, world);
  const { amplification, leaderChanges, errors, bystander } = outcome;
  const failed = bystander.failed > 0 || Object.keys(errors).length > 0;
  // Rotating leaders are replaced until f of them are measured, and each SYNC carries a batch again.
  const changesMax = plan.rotation ? (plan.replicas ?? 0) - 1 : 0;
  if (leaderChanges <= changesMax && (leaderChanges > 0 || amplification <= AMPLIFICATION_MAX) && !failed) return;
  throw new Violation("bandwidth", `${JSON.stringify(plan)} gave ${JSON.stringify(outcome)}`);
}
