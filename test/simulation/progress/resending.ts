/**
 * A faulty client that resends requests that leave no trace in the state, with valid MACs, to some replicas at a time.
 */
import { EVERYBODY } from "../../../protocol/ordering/request.ts";
import type { Random } from "../random.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";
import { Forger } from "./forger.ts";
import { allPeers, includes, type Peers, type Setting } from "./peers.ts";

interface Step {
  /** Counted from the round's leader, which is bit 0. */
  readonly followers: Peers;
  /** After this time the leader gets the request too. */
  readonly delayMs: number;
}

/** Each round takes a new request through all steps. */
export interface Resending {
  readonly request: "outsideWindow" | "resolve";
  readonly steps: readonly Step[];
}

const ROUNDS = 3;
/** From the leader's copy to the next step. */
const STEP_US = 100_000;
/** Keeps its session apart from those that the SDK opens in the same millisecond. */
const SESSION_OFFSET = 500;

export function drawResending(random: Random, setting: Setting): Resending {
  const first = random.below(setting.n - 1);
  // All followers get it, and then one after another, which lets their FORWARDs add up.
  const drawStep = (_: unknown, at: number): Step => ({
    followers: at === 0 ? allPeers(setting) - 1 : 2 << (random.chance(0.9) ? (first + at) % (setting.n - 1) : first),
    delayMs: random.pick(at < setting.n - 1 ? [300, 1_200, 1_200, 1_200, 1_200] : [1_200, 3_000, 3_000, 3_000]),
  });
  return {
    request: random.pick(["outsideWindow", "outsideWindow", "resolve"]),
    steps: Array.from({ length: setting.n + 1 + random.below(2) }, drawStep),
  };
}

/** Returns how many copies it has sent. */
export async function resend(world: FaultFreeWorld, { request, steps }: Resending): Promise<number> {
  const { machines, scheduler } = world;
  const forger = new Forger(world, SESSION_OFFSET);
  let copies = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const built = forger.buildTraceless(request);
    const leader = machines[0]?.replica?.core.leader ?? 0;
    const send = (peers: Peers): void => {
      for (const { self, replica } of machines) {
        if (!includes(peers, (self - leader + machines.length) % machines.length)) continue;
        replica?.input({ type: "request", ...built, replier: EVERYBODY });
        copies++;
      }
    };
    for (const { followers, delayMs } of steps) {
      send(followers);
      await scheduler.sleep(delayMs * 1_000);
      send(1);
      await scheduler.sleep(STEP_US);
    }
  }
  return copies;
}
