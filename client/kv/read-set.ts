/** The reads of one attempt of `Kv.transact`: all at one revision, which a linearizable read has chosen. */

import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import type { StoreResultOf } from "../../protocol/store/store-commands.ts";
import type { Commands } from "../commands/commands.ts";
import { entryAtOf } from "../commands/history.ts";
import type { Condition } from "../commands/txn-types.ts";
import type { CallBudget } from "./call-budget.ts";

type Answer = StoreResultOf<"entryAt">;

/** On the wire, this revision means the newest. It is also that of a store that was never written. */
const NEWEST = 0;

/** The key, with its namespace prefix, has this modRevision; 0n means absent. */
export type RevisionCondition = Condition<never> & { readonly of: Uint8Array; readonly operand: bigint };

export function atRevision(key: Uint8Array, revision: number): RevisionCondition {
  return { of: key, whole: true, target: "modRevision", relation: "=", operand: BigInt(revision) };
}

export class ReadSet {
  /** For each key that was read: it has the same modRevision, or is still absent. */
  readonly unchanged: RevisionCondition[] = [];
  /** The errors of failed requests, which the transaction's function may have caught. */
  readonly errors: unknown[] = [];
  readonly #commands: Commands;
  readonly #budget: CallBudget;
  readonly #values = new Map<string, Promise<Uint8Array | null>>();
  #revision: number | null = null;

  constructor(commands: Commands, budget: CallBudget) {
    this.#commands = commands;
    this.#budget = budget;
  }

  /** `key` includes its namespace prefix. Callers share the result, and must not change it. */
  read(key: Uint8Array): Promise<Uint8Array | null> {
    const name = latin1(key);
    const value = this.#values.get(name) ?? this.#fetch(bytesOf(name));
    this.#values.set(name, value);
    return value;
  }

  /** Resolves when the reads so far have their values, or their errors are in `errors`. */
  settled(): Promise<unknown> {
    return Promise.allSettled(this.#values.values());
  }

  /** Leaves out the conditions that `unchanged` has too, so that they do not count twice towards the limits. */
  withoutImplied(conditions: readonly RevisionCondition[]): readonly RevisionCondition[] {
    if (conditions.length === 0) return conditions;
    const revisions = new Map(this.unchanged.map(({ of, operand }) => [latin1(of), operand]));
    return conditions.filter(({ of, operand }) => revisions.get(latin1(of)) !== operand);
  }

  async #fetch(key: Uint8Array): Promise<Uint8Array | null> {
    try {
      const entry = await this.#findEntry(key);
      this.unchanged.push(atRevision(key, entry?.modRevision ?? 0));
      return entry?.value ?? null;
    } catch (error) {
      this.errors.push(error);
      throw error;
    }
  }

  /** The first answer fixes the revision. Concurrent reads do not wait for it, because they usually see the same. */
  async #findEntry(key: Uint8Array): Promise<Answer["entry"]> {
    const { revision, entry } = await this.#ask(key, this.#revision ?? NEWEST);
    this.#revision ??= revision;
    if (revision === this.#revision) return entry;
    // The empty store's revision cannot be asked for, but it has no keys.
    if (this.#revision === NEWEST) return null;
    return (await this.#ask(key, this.#revision)).entry;
  }

  #ask(key: Uint8Array, revision: number): Promise<Answer> {
    // A request without any time could still be answered, and keep an abandoned function running.
    if (this.#budget.leftMs === 0) return Promise.reject(this.#budget.timedOut({ outcome: "not-sent" }));
    // The commit compares only revisions, so it would not notice a value that one replica has made up.
    const options = { consistency: "linearizable", ...this.#budget.rest } as const;
    const command = () => ({ type: "getAt", key, revision }) as const;
    return this.#budget.waitFor(this.#commands.read(options, command, entryAtOf));
  }
}
