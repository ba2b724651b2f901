/** A tactic is one way to lie: how it rewrites outgoing messages, what it learns, and what it sends unasked. */
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Answer, Outgoing } from "../contract.ts";
import type { Random } from "../random.ts";
import type { Guild } from "./guild.ts";

/** Who lies, with whom, and what draws its choices. */
export interface Liar {
  readonly self: ReplicaId;
  readonly others: readonly ReplicaId[];
  readonly guild: Guild;
  readonly random: Random;
}

export interface Tactic {
  /** The lie depends on the receiver, so it is never the same for all. */
  readonly personal?: true;
  /** Null: this message goes on as it is. */
  rewrite?(outgoing: Outgoing): readonly Outgoing[] | null;
  observe?(from: ReplicaId, message: Message): void;
  idle?(): readonly Outgoing[];
  /** Null: the client gets this frame as it is. */
  answer?(answer: Answer): readonly Answer[] | null;
  toldTimeMs?(timeMs: number): number;
}

/** Some of the others, at least one. */
export function someOf({ others, random }: Liar): ReplicaId[] {
  const chosen = others.filter(() => random.chance(0.5));
  return chosen.length > 0 ? chosen : [random.pick(others)];
}

export function sendTo(receivers: readonly ReplicaId[], messages: readonly Message[]): Outgoing[] {
  return receivers.flatMap((to) => messages.map((message) => ({ to, message })));
}
