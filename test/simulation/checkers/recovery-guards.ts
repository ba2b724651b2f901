/**
 * The guards for a replica that has lost its journal (docs/internals/protocol/model.md has the rules by these names).
 * They compare with what the replica really said and executed before, which it no longer knows.
 */
import type { Message, MessageOf } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";
import type { Booted, Stepped } from "./events.ts";
import type { Said } from "./said.ts";

/** One replica. Each method that returns a string names the guard that is broken. */
export class RecoveryGuards {
  #view: View | null = null;
  #recovering = false;
  readonly #answered = new Set<ReplicaId>();
  /** What it had said in the view when this core started. */
  #before = { regency: 0, instance: 0 };
  #regency = 0;
  #executed = 0;
  /** It may have acknowledged writes up to here. */
  #executedEver = 0;

  booted({ view, regency, executed, forgotten }: Booted, said: Said): void {
    this.#view = view;
    this.#recovering = forgotten;
    this.#answered.clear();
    this.#before = { regency: said.regency, instance: said.instance };
    this.#regency = regency;
    this.#executed = executed;
  }

  stepped({ input, effects, answersReads }: Stepped): string | null {
    if (input.type === "message" && input.message.type === "OFFER" && input.message.view === this.#view?.id)
      this.#answered.add(input.from);
    if (input.type === "executed") {
      this.#executed = input.instance;
      this.#executedEver = Math.max(this.#executedEver, input.instance);
    }
    for (const effect of effects) {
      if (effect.type === "regency") this.#regency = effect.regency;
      else if (effect.type === "forgotten") this.#recovering = true;
      else if (effect.type === "remembered") {
        this.#recovering = false;
        const broken = this.#judgeRecovery();
        if (broken) return broken;
      }
    }
    if (this.#executed >= this.#executedEver && !this.#recovering) return null;
    if (!answersReads()) return null;
    return this.#recovering ? "PASSIVE, by answering reads" : "REPLAY_FIRST";
  }

  #judgeRecovery(): string | null {
    if (this.#answered.size < (this.#view?.rememberers ?? 0)) return "ENOUGH_ANSWERS";
    if (this.#executed < Math.max(this.#before.instance, this.#executedEver)) return "EXECUTED";
    return this.#regency < this.#before.regency ? "REGENCY_FLOOR" : null;
  }

  /** Call for every OFFER, and for what the replica has not said before. */
  sent(message: Message, said: Said): string | null {
    if (message.type === "STOP") return null;
    if (this.#recovering && message.view === this.#view?.id) return "PASSIVE";
    return message.type === "OFFER" ? judgeAnswer(message, said) : null;
  }
}

/** Another replica takes the bounds of its lost votes from this answer. */
function judgeAnswer({ wanted, newest }: MessageOf<"OFFER">, said: Said): string | null {
  const requested = Math.max(said.requested, said.regency);
  if (wanted < requested) return `CLAIM: it names regency ${wanted}, but has requested ${requested}`;
  const accepted = Math.max(0, ...Array.from(said.accepted.values(), ({ instance }) => instance));
  const named = newest?.instance ?? 0;
  return named < accepted ? `NEWER_RECORD: it names instance ${named}, but has accepted ${accepted}` : null;
}
