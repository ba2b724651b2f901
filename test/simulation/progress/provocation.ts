/**
 * A follower's trick against the deadlines, before its policy begins. It tries to get a request confirmed at one
 * correct follower alone, which would book the wait against the correct leader: it lets another follower forward the
 * request, makes that one relay so many more that the leader evicts the FORWARD, and then adds its own. After two such
 * rounds with a leader change each, member 2 leads.
 */
import type { Message } from "../../../protocol/ordering/messages.ts";
import { EVERYBODY } from "../../../protocol/ordering/request.ts";
import type { Random } from "../random.ts";
import { type FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import type { Enveloped, Forger } from "./forger.ts";

export const PROVOKER = 2;

export interface Provocation {
  /** From the planted request to the first filler. */
  readonly gapMs: number;
  readonly fillers: number;
  /** From its own FORWARD to its STOP. */
  readonly waitMs: number;
}

export function drawProvocation(random: Random): Provocation {
  return {
    gapMs: random.pick([1_500, 5_500, 12_000, 12_000]),
    fillers: random.pick([0, 4_400, 4_400]),
    waitMs: random.pick([10_000, 45_000, 45_000]),
  };
}

interface Parts {
  readonly world: FaultFreeWorld;
  readonly forger: Forger;
  send(to: number, message: Message): void;
}

export async function provoke({ world, forger, send }: Parts, { gapMs, fillers, waitMs }: Provocation): Promise<void> {
  const { scheduler, machines } = world;
  for (const [regency, target, forwarder] of [
    [0, 3, 1],
    [1, 0, 3],
  ] as const) {
    const submit = (): Enveloped => {
      const made = forger.buildTraceless("outsideWindow");
      machines[forwarder]?.replica?.input({ type: "request", ...made, replier: EVERYBODY });
      return made;
    };
    const { request, envelope } = submit();
    await scheduler.sleep(gapMs * 1_000);
    for (let sent = 0; sent < fillers; sent++) {
      submit();
      if (sent % 200 === 1) await scheduler.sleep(SECOND_US / 10);
    }
    await scheduler.sleep(SECOND_US);
    send(target, { type: "FORWARD", view: 0, regency: 0, request: request.bytes, envelope });
    await scheduler.sleep(waitMs * 1_000);
    for (const to of [0, 1, 3]) send(to, { type: "STOP", view: 0, regency: regency + 1, named: [] });
    await scheduler.sleep(SECOND_US / 4);
  }
}
