/**
 * A cluster without faults on links of limited bandwidth: one client writes as fast as it is answered, another makes
 * small puts.
 */
import type { Kv } from "../../../client/kv/kv.ts";
import { isRejection, QuorateError } from "../../../protocol/base/errors.ts";
import { decodeMessage } from "../../../protocol/ordering/messages.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import type { ConsensusOptions } from "../../../server/consensus/state/contract.ts";
import { BYTES_PER_MBIT } from "../bandwidth.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";

export const LIMITED_WRITES = {
  seed: 1,
  replicas: 4,
  /** Instances per leader; above 0 it selects the malicious fault model. */
  rotation: 0,
  /** Of each replica's site, in each direction. */
  mbit: 20,
  /** Of the writer's site. */
  clientMbit: Number.POSITIVE_INFINITY,
  rttMs: 0,
  writers: 1,
  valueBytes: 1_400_000,
  seconds: 20,
  /** Of every disk write; 0 for healthy disks. */
  syncMs: 0,
  bystanderTimeoutMs: 5_000,
};

export interface LimitedWrites extends Partial<typeof LIMITED_WRITES> {
  readonly mode?: Mode;
  /** By replica, instead of `mbit`. */
  readonly siteMbit?: Readonly<Record<number, number>>;
  readonly consensus?: Partial<ConsensusOptions>;
  readonly listener?: (line: string) => void;
  /** Called when the load begins, for example to schedule a fault. */
  readonly onLoad?: (world: FaultFreeWorld) => void;
}

type Counts = Record<string, number>;

export interface LimitedOutcome {
  readonly puts: number;
  /** Of what an uplink of `mbit` can carry to the other members, until the last put returned. */
  readonly share: number;
  /** Bytes between replicas for each byte of an acknowledged value, divided by n-1: ideally 1. */
  readonly amplification: number;
  readonly amplificationByType: Counts;
  /** Bytes that clients sent for each byte of an acknowledged value. */
  readonly uploads: number;
  readonly leaderChanges: number;
  /** How often a replica suspected a leader, by reason. */
  readonly suspicions: Counts;
  /** Of the writer, by code. */
  readonly errors: Counts;
  readonly bystander: { puts: number; failed: number; medianMs: number; longestMs: number };
}

const WRITER_TIMEOUT_MS = 30_000;
const PAUSE_US = 200_000;

export function limitedWorld(options: LimitedWrites): FaultFreeWorld {
  const plan = { ...LIMITED_WRITES, ...options };
  const { seed, replicas: n, mode = "bft", rotation, listener } = plan;
  const f = Math.floor((n - 1) / (mode === "bft" ? 3 : 2));
  const consensus = { ...RELEASE_CONSENSUS, ...plan.consensus };
  const world = new FaultFreeWorld({ seed, n, f, mode, rotation, consensus, ...(listener ? { listener } : {}) });
  world.network.distanceUs = () => plan.rttMs * 500;
  return world;
}

export function limitedWrites(
  options: LimitedWrites,
  world: FaultFreeWorld = limitedWorld(options),
): Promise<LimitedOutcome> {
  const plan = { ...LIMITED_WRITES, ...options };
  return world.play(plan.seconds + 120, async () => {
    const [writer, other] = await Promise.all([world.connect("writer", 0), world.connect("bystander", 1)]);
    await Promise.all([writer.put("first", "1"), other.put("small", "0")]);
    for (const machine of world.machines) {
      world.network.bandwidth.limit(machine.number, plan.siteMbit?.[machine.number] ?? plan.mbit);
      if (plan.syncMs > 0) machine.diskUs = { min: plan.syncMs * 1_000, max: plan.syncMs * 1_000 };
    }
    world.network.bandwidth.limit(world.endpointOf(0), plan.clientMbit);
    const { sent, suspicions } = observe(world);
    const { nowUs: sinceUs, highestRegency } = world;
    const uploadedBefore = world.gateways.bytes.up;
    const untilUs = sinceUs + plan.seconds * SECOND_US;
    plan.onLoad?.(world);
    const small = smallPuts(world, other, { untilUs, timeoutMs: plan.bystanderTimeoutMs });
    const { puts, errors } = await write(world, writer, { untilUs, ...plan });
    const needed = puts * plan.valueBytes * (plan.replicas - 1);
    const share = needed / (((world.nowUs - sinceUs) / SECOND_US) * plan.mbit * BYTES_PER_MBIT);
    const bystander = await small;
    const byType = Object.entries(sent).map(([type, bytes]) => [type, bytes / needed] as const);
    return {
      puts,
      share,
      amplification: byType.reduce((sum, [, part]) => sum + part, 0),
      amplificationByType: Object.fromEntries(byType.sort((a, b) => b[1] - a[1])),
      uploads: (world.gateways.bytes.up - uploadedBefore) / (puts * plan.valueBytes),
      leaderChanges: world.highestRegency - highestRegency,
      suspicions,
      errors,
      bystander,
    };
  });
}

function add(counts: Counts, name: string, by = 1): void {
  counts[name] = (counts[name] ?? 0) + by;
}

function observe(world: FaultFreeWorld): { sent: Counts; suspicions: Counts } {
  const sent: Counts = {};
  const suspicions: Counts = {};
  world.links.onSent = (_machine, _peer, payload) => {
    const message = decodeMessage(payload);
    add(sent, isRejection(message) ? "other" : message.type, payload.length);
  };
  world.effectWatchers.push((_machine, effect) => {
    if (effect.type === "suspect") add(suspicions, effect.reason.split(" ")[0] as string);
  });
  return { sent, suspicions };
}

async function write(
  world: FaultFreeWorld,
  kv: Kv<string>,
  load: { untilUs: number; writers: number; valueBytes: number },
): Promise<{ puts: number; errors: Counts }> {
  const value = "v".repeat(load.valueBytes);
  const errors: Counts = {};
  let puts = 0;
  const loop = async (_: unknown, writer: number): Promise<void> => {
    while (world.nowUs < load.untilUs) {
      try {
        await kv.put(`k/${writer}`, value, { timeoutMs: WRITER_TIMEOUT_MS });
        puts++;
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        add(errors, error.code);
        await world.scheduler.sleep(PAUSE_US);
      }
    }
  };
  await Promise.all(Array.from({ length: load.writers }, loop));
  return { puts, errors };
}

async function smallPuts(
  world: FaultFreeWorld,
  kv: Kv<string>,
  { untilUs, timeoutMs }: { untilUs: number; timeoutMs: number },
): Promise<LimitedOutcome["bystander"]> {
  const timesMs: number[] = [];
  let failed = 0;
  while (world.nowUs < untilUs) {
    const sinceUs = world.nowUs;
    await kv.put("small", "1", { timeoutMs }).catch(() => failed++);
    timesMs.push((world.nowUs - sinceUs) / 1_000);
    await world.scheduler.sleep(PAUSE_US);
  }
  timesMs.sort((a, b) => a - b);
  return { puts: timesMs.length, failed, medianMs: timesMs[timesMs.length >> 1] ?? 0, longestMs: timesMs.at(-1) ?? 0 };
}
