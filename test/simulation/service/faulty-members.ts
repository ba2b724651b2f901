/** Ways in which a member can try to take service away without breaking a rule that anybody could prove. */
import type { Attacker, Outgoing } from "../contract.ts";
import type { Machine } from "../machine.ts";
import { type CalmWorld, SECOND_US } from "./calm-world.ts";

type Fault = (machine: Machine, world: CalmWorld) => void;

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
  "some votes": (machine, { scheduler }) =>
    lie(machine, { rewrite: (outgoing) => (isVote(outgoing) && scheduler.random.chance(0.4) ? [] : [outgoing]) }),
} satisfies Record<string, Fault>;

export const MEMBER_FAULTS: Readonly<Record<MemberFault, Fault>> = { ...FAILURES, ...LIES };
export type MemberFault = keyof typeof FAILURES | keyof typeof LIES;

/** A member that may become faulty later. Until then it is the quickest one, so the others have every reason to rely on it. */
export function prepareFaulty(world: CalmWorld, id: number): Machine {
  world.corrupt(id, () => ({ rewrite: (outgoing) => [outgoing], observe: () => undefined, idle: () => [] }));
  const machine = world.machines[id] as Machine;
  machine.diskUs = { min: 10, max: 50 };
  return machine;
}
