/**
 * Gives the core each member's FORWARDs in that member's turn (protocol section 8, "Before admission"). The core hashes
 * and screens a forwarded request before it knows who made it. Members have their own budget, so no crowd of clients
 * can keep a FORWARD from the leader, which is then blamed for it.
 */
import { FORWARDED_BYTES_RESERVE, INTAKE_REQUESTS_MAX } from "../../protocol/base/limits.ts";
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { InputOf } from "../consensus/state/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { QueueLimits } from "./queue-limits.ts";
import { type Scheduling, Turns } from "./turns.ts";

interface Replica extends Scheduling {
  input(input: InputOf<"message">): void;
}

export class ForwardTurns {
  readonly #replica: Replica;
  readonly #turns: Turns;

  constructor(clock: Pick<Clock, "nowUs">, peers: number, replica: Replica) {
    // Each member has its own part, so that a faulty one takes no room from the others.
    const account = { requests: INTAKE_REQUESTS_MAX / peers, bytes: FORWARDED_BYTES_RESERVE / peers };
    const limits: QueueLimits = { account, total: { requests: Infinity, bytes: Infinity } };
    this.#replica = replica;
    this.#turns = new Turns({ clock, limits: () => limits, replica, isBusy: () => true });
  }

  /** Drops the message if too many of this member wait. A correct member forwards the request again. */
  receive(from: ReplicaId, message: MessageOf<"FORWARD">): void {
    const sender = String(from);
    const bytes = message.request.length + message.envelope.length;
    const run = (): void => this.#replica.input({ type: "message", from, message });
    if (this.#turns.hasRoom(sender, bytes)) this.#turns.take({ sender, bytes, run });
  }

  runPass(): void {
    this.#turns.runPass();
  }
}
