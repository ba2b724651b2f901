/**
 * The guards that tie a correct replica's messages to its journal and to its restarts (docs/internals/protocol/model.md
 * has the rules by these names). They see only inputs and effects, and share no code with `Permission`.
 *
 * A write that was unfinished at a restart may be on disk, so it counts from then on. A lost disk erases nothing here:
 * recovery-guards.ts judges it.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { CoreRecord } from "../../../server/consensus/state/contract.ts";
import type { Booted, Stepped } from "./events.ts";
import type { Said } from "./said.ts";

/** One replica. Each method that returns a string names the guard that the message breaks. */
export class JournalGuards {
  readonly #unfinished = new Map<number, readonly CoreRecord[]>();
  /** By view. */
  readonly #regency = new Map<number, number>();
  readonly #wanted = new Map<number, number>();
  readonly #acceptRecords = new Set<string>();
  #journaledUpTo = 0;
  #decided = 0;
  /** What this core has decided, by instance. */
  readonly #decisions = new Map<number, Digest>();
  /** Regencies up to this one were installed before this core started or recovered. */
  #inheritedUpTo = 0;
  #installed = 0;
  /** The round of the last new PROPOSE or WRITE, unless a clean stop has recorded it since. */
  #unrecorded: { readonly view: number; readonly regency: number } | null = null;
  #abstention: { readonly view: number; readonly regency: number; readonly until: number } | null = null;
  #cleanStopOnDisk = false;

  booted({ regency, executed, newest, cleanStop }: Booted): void {
    for (const records of this.#unfinished.values()) this.#reachDisk(records);
    this.#unfinished.clear();
    this.#decided = executed;
    this.#decisions.clear();
    this.#journaledUpTo = newest;
    this.#installed = regency;
    this.#inheritedUpTo = regency;
    this.#cleanStopOnDisk = cleanStop;
    if (this.#unrecorded) this.#abstention = { ...this.#unrecorded, until: newest + 1 };
  }

  stepped({ input, effects }: Stepped): string | null {
    if (input.type === "journaled") {
      this.#reachDisk(this.#unfinished.get(input.ticket) ?? []);
      this.#unfinished.delete(input.ticket);
      this.#cleanStopOnDisk = false;
    }
    for (const effect of effects) {
      if (effect.type === "journal") {
        this.#unfinished.set(effect.ticket, effect.records);
        if (effect.records.some((record) => this.#contradicts(record)))
          return "JOURNAL_DECISION, by replacing a decided batch";
      } else if (effect.type === "decide") {
        this.#decided = effect.decision.instance;
        this.#decisions.set(this.#decided, effect.decision.digest);
      } else if (effect.type === "regency") this.#installed = effect.regency;
      else if (effect.type === "remembered") this.#inheritedUpTo = this.#installed;
      else if (effect.type === "stopping" && effect.messages) this.#unrecorded = null;
    }
    return null;
  }

  #contradicts(record: CoreRecord): boolean {
    return record.type === "instance" && (this.#decisions.get(record.instance) ?? record.digest) !== record.digest;
  }

  #reachDisk(records: readonly CoreRecord[]): void {
    for (const record of records) {
      if (record.type === "instance") {
        const { view, regency, instance, digest, certificate } = record;
        this.#journaledUpTo = Math.max(this.#journaledUpTo, instance);
        if (certificate) this.#acceptRecords.add(`${view} ${regency} ${instance} ${digest}`);
      }
      if (record.type === "regency") raise(this.#regency, record);
      if (record.type === "regency" || record.type === "wanted") raise(this.#wanted, record);
    }
  }

  /** Call only for what the replica has not said before. */
  sent(message: Message, said: Said): string | null {
    const { type, view, regency } = message;
    if (type === "STOP") return regency > (this.#wanted.get(view) ?? 0) ? "JOURNAL_STOP" : null;
    if (regency > (this.#regency.get(view) ?? 0)) return "JOURNAL_REGENCY";
    switch (message.type) {
      case "SYNC":
        return regency <= this.#inheritedUpTo ? "ONE_SYNC" : null;
      case "PROPOSE":
      case "WRITE":
        return this.#unjournaled(message, said);
      case "ACCEPT":
      case "SIGNED_ACCEPT":
        return this.#acceptRecords.has(`${view} ${regency} ${message.instance} ${message.digest}`)
          ? null
          : "JOURNAL_ACCEPT";
      default:
        return null;
    }
  }

  #unjournaled(message: Extract<Message, { type: "PROPOSE" | "WRITE" }>, said: Said): string | null {
    const { type, view, regency, instance } = message;
    const abstention = this.#abstention;
    this.#unrecorded = { view, regency };
    if (this.#cleanStopOnDisk) return "ERASE_CLEAN_STOP";
    if (abstention?.view === view && abstention.regency === regency && instance <= abstention.until) return "ABSTAIN";
    if (instance > this.#journaledUpTo + 1) return "JOURNAL_DECISION";
    if (instance <= this.#decided + 1) return null;
    const isEarly = type === "PROPOSE" && said.statements.has(`ACCEPT ${regency} ${instance - 1}`);
    return isEarly ? null : "EARLY_AFTER_ACCEPT";
  }
}

function raise(highest: Map<number, number>, { view, regency }: { view: number; regency: number }): void {
  highest.set(view, Math.max(highest.get(view) ?? 0, regency));
}
