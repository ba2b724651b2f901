/** Summaries of the core's last inputs, which are logged when a replica halts. */
import type { Message } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Input } from "../consensus/state/contract.ts";

const KEPT = 32;

/** The message itself is not kept, because it may be large. */
interface Named extends Pick<Message, "type" | "view" | "regency"> {
  readonly from: ReplicaId;
  readonly instance: number | null;
}

export class RecentInputs {
  readonly #inputs: (Input["type"] | Named)[] = [];
  #next = 0;

  add(input: Input): void {
    if (input.type === "tick" || input.type === "time" || input.type === "progress") return;
    this.#inputs[this.#next++ % KEPT] = input.type === "message" ? named(input.from, input.message) : input.type;
  }

  /** Oldest first. */
  list(): string[] {
    const at = this.#next % KEPT;
    return [...this.#inputs.slice(at), ...this.#inputs.slice(0, at)].map(textOf);
  }
}

function named(from: ReplicaId, message: Message): Named {
  const { type, view, regency } = message;
  return { type, view, regency, from, instance: "instance" in message ? message.instance : null };
}

function textOf(input: Input["type"] | Named): string {
  if (typeof input === "string") return input;
  const { type, instance, from, view, regency } = input;
  return `${type}${instance === null ? "" : ` ${instance}`} from ${from} in view ${view} regency ${regency}`;
}
