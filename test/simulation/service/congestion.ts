/** Loads that exceed what links, disks or batches carry, with a correct leader. */
import type { Machine } from "../machine.ts";
import { type FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";
import { type LimitedOutcome, type LimitedWrites, limitedWrites } from "./limited-writes.ts";

export interface Congestion extends LimitedWrites {
  /** Further clients, each with one caller. */
  readonly crowd?: { readonly clients: number; readonly valueBytes: number };
  readonly lease?: boolean;
  readonly stopped?: number;
  /** The writer cannot reach the first leader. */
  readonly detour?: boolean;
}

const CROWD_ENDPOINT = 2;

export function congested({
  crowd,
  lease,
  stopped,
  detour,
  seconds = 10,
  ...options
}: Congestion): Promise<LimitedOutcome> {
  const write = async (world: FaultFreeWorld, name: string, valueBytes: number): Promise<void> => {
    const untilUs = world.nowUs + seconds * SECOND_US;
    const kv = await world.connect(name, CROWD_ENDPOINT);
    while (world.nowUs < untilUs) await kv.put(name, "v".repeat(valueBytes));
  };
  const ignore = (): void => undefined;
  const onLoad = (world: FaultFreeWorld): void => {
    const writer = world.endpointOf(0);
    if (stopped !== undefined) (world.machines[stopped] as Machine).crash({ keep: "all", linger: false });
    if (detour)
      world.network.block(
        [
          [writer, 0],
          [0, writer],
        ],
        1_000,
      );
    if (lease)
      world
        .connect("holder", CROWD_ENDPOINT)
        .then((kv) => kv.lease(600))
        .catch(ignore);
    for (let at = 0; crowd && at < crowd.clients; at++) write(world, `crowd ${at}`, crowd.valueBytes).catch(ignore);
    options.onLoad?.(world);
  };
  return limitedWrites({ ...options, seconds, onLoad });
}
