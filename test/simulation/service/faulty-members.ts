/** Ways in which a member can try to take service away without breaking a rule that anybody could prove. */
import { decodeBatch } from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Attacker, Outgoing } from "../contract.ts";
import type { Machine } from "../machine.ts";
import { type FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";

type Fault = (machine: Machine, world: FaultFreeWorld) => void;

/** The first proposals that each faulty member has received. */
const proposals = new WeakMap<Machine, MessageOf<"PROPOSE">[]>();
const PROPOSALS_KEPT = 64;
const REPLAY_US = SECOND_US / 2;

/**
 * Has RESOLVEs of this client ordered: questions about outcomes, and the end of a session. Another client writes from
 * then on, because a lone client's share of a batch has no bound.
 */
export async function leaveOldRequests(world: FaultFreeWorld, client: string): Promise<void> {
  const kv = await world.connect(client, 0);
  await kv.put("old", "v");
  await Promise.all(Array.from({ length: 200 }, (_, at) => kv.outcome({ session: 1, sequence: 5_000 + at, index: 0 })));
  await kv.close();
  const bystander = await world.connect("bystander", 0);
  world.writeRate([bystander], Number.POSITIVE_INFINITY).catch((error: unknown) => world.scheduler.fail(error));
}

function lie(machine: Machine, ways: Partial<Attacker>): void {
  Object.assign(machine.attacker ?? {}, ways);
}

const isVote = ({ message }: Outgoing): boolean => message.type === "WRITE" || message.type === "ACCEPT";

/** Faults that need no lie, so crash mode has them, too. */
export const FAILURES = {
  silent: (machine) => machine.pause(),
  crashed: (machine) => machine.crash({ keep: "all", linger: false }),
  flapping(machine, { scheduler }) {
    const longestUs = scheduler.random.pick([0.1, 1.5]) * SECOND_US;
    const flap = (): void => {
      if (machine.paused) machine.resume();
      else machine.pause();
      scheduler.after(scheduler.random.next() * longestUs, flap);
    };
    flap();
  },
  slow(machine, { scheduler }) {
    const delayUs = scheduler.random.pick([10_000, 40_000, 300_000]);
    lie(machine, { rewrite: (outgoing) => [{ ...outgoing, delayUs }] });
  },
} satisfies Record<string, Fault>;

export const LIES = {
  /** Votes at once, and answers no client. */
  mute: (machine) =>
    lie(machine, {
      rewrite: (outgoing) => (outgoing.message.type === "REPLY_MACS" ? [] : [outgoing]),
      answer: () => [],
    }),
  "false MACs": (machine) =>
    lie(machine, {
      rewrite: ({ to, message }) => [
        {
          to,
          message: message.type === "REPLY_MACS" ? { ...message, macs: message.macs.map((byte) => ~byte) } : message,
        },
      ],
    }),
  /** Its ACCEPTs go to one member, and its WRITEs to the others. */
  "split votes"(machine, { scheduler, machines }) {
    const { self: chosen } = scheduler.random.pick(machines.filter((other) => other !== machine));
    const passes = (outgoing: Outgoing): boolean => (outgoing.message.type === "ACCEPT") === (outgoing.to === chosen);
    lie(machine, { rewrite: (outgoing) => (!isVote(outgoing) || passes(outgoing) ? [outgoing] : []) });
  },
  /** Forwards requests that were ordered long ago to all members, again and again. */
  replays(machine, { crypto, machines }) {
    const forwards = (proposals.get(machine) ?? []).flatMap(({ view, regency, batch, envelopes }) =>
      decodeBatch(crypto, batch)
        .requests.map(({ bytes: request }, at): MessageOf<"FORWARD"> => {
          return { type: "FORWARD", view, regency, request, envelope: envelopes[at] as Uint8Array };
        })
        .filter(({ envelope }) => envelope.length > 0),
    );
    const others = machines.filter((other) => other !== machine);
    let nextUs = 0;
    lie(machine, {
      idle(nowUs) {
        if (nowUs < nextUs) return [];
        nextUs = nowUs + REPLAY_US;
        return others.flatMap(({ self: to }) => forwards.map((message) => ({ to, message })));
      },
    });
  },
  "some votes": (machine, { scheduler }) =>
    lie(machine, { rewrite: (outgoing) => (isVote(outgoing) && scheduler.random.chance(0.4) ? [] : [outgoing]) }),
} satisfies Record<string, Fault>;

export const MEMBER_FAULTS: Readonly<Record<MemberFault, Fault>> = { ...FAILURES, ...LIES };
export type MemberFault = keyof typeof FAILURES | keyof typeof LIES;

/**
 * A member that may become faulty later. Until then it is the quickest one, so the others have every reason to rely on
 * it.
 */
export function prepareFaulty(world: FaultFreeWorld, id: number): Machine {
  const seen: MessageOf<"PROPOSE">[] = [];
  const observe: Attacker["observe"] = (_, message) => {
    if (message.type === "PROPOSE" && seen.length < PROPOSALS_KEPT) seen.push(structuredClone(message));
  };
  world.corrupt(id, () => ({ rewrite: (outgoing) => [outgoing], observe, idle: () => [] }));
  const machine = world.machines[id] as Machine;
  proposals.set(machine, seen);
  machine.diskUs = { min: 10, max: 50 };
  return machine;
}
