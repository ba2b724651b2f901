/**
 * New clients with the default timeout write large values over thin links, while one more makes small puts. Nobody is
 * faulty.
 */
import type { Transport } from "../../../client/base/ports.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { identityOf } from "../crypto.ts";
import { type FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";
import { type LimitedWrites, limitedWorld } from "./limited-writes.ts";

export interface Crowd extends Pick<LimitedWrites, "mode" | "replicas" | "rttMs"> {
  readonly clients: number;
  readonly valueBytes: number;
  readonly mbit: number;
  readonly seconds: number;
  readonly lossRate?: number;
}

export interface CrowdOutcome {
  readonly leaderChanges: number;
  /** By client. */
  readonly puts: readonly number[];
  /** Of large and small puts. */
  readonly failed: number;
  readonly longestSmallMs: number;
}

const PAUSE_US = 200_000;

/** Unlike `FaultFreeWorld.connect`, with the SDK's default timeout. */
export function connectPlainly(
  world: FaultFreeWorld,
  name: string,
  transport: Transport = world.transport(0),
): Promise<Kv<string>> {
  const { file: cluster, crypto, clock } = world;
  const identity = identityOf(`client ${name}`);
  return world.open({
    cluster,
    identity,
    crypto,
    transport: world.checked(transport),
    clock,
    sessionNumbers: new SessionNumbers(),
  });
}

export function crowded({ clients, valueBytes, seconds, lossRate = 0, ...plan }: Crowd): Promise<CrowdOutcome> {
  const world = limitedWorld(plan);
  return world.play(seconds + 10, async () => {
    const small = await connectPlainly(world, "small");
    await small.put("small", "0");
    for (const { number } of world.machines) world.network.bandwidth.limit(number, plan.mbit);
    world.network.lossRate = lossRate;
    const outcome = { puts: Array<number>(clients).fill(0), failed: 0, longestSmallMs: 0 };
    const fail = (): Promise<void> => {
      outcome.failed++;
      return world.scheduler.sleep(PAUSE_US);
    };
    const writeLarge = async (at: number): Promise<void> => {
      const kv = await connectPlainly(world, `crowd ${at}`);
      for (let puts = 1; ;)
        await kv.put(`k/${at}`, "v".repeat(valueBytes)).then(() => outcome.puts.splice(at, 1, puts++), fail);
    };
    const writeSmall = async (): Promise<void> => {
      for (;;) {
        const sinceUs = world.nowUs;
        await small.put("small", "1").catch(fail);
        outcome.longestSmallMs = Math.max(outcome.longestSmallMs, (world.nowUs - sinceUs) / 1_000);
        await world.scheduler.sleep(PAUSE_US);
      }
    };
    for (const at of outcome.puts.keys()) writeLarge(at).catch(fail);
    void writeSmall();
    await world.scheduler.sleep(seconds * SECOND_US);
    return { leaderChanges: world.highestRegency, ...outcome };
  });
}
