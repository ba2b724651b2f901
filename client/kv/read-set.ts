/** The reads of one attempt of `Kv.transact`: all at one revision, which a linearizable read has chosen. */

import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import { type KeyRange, wireRangeOf } from "../../protocol/store/key-ranges.ts";
import type { Comparison, StoreCommandOf, StoreResult } from "../../protocol/store/store-commands.ts";
import { expected, unexpected } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import { entryAtOf } from "../commands/history.ts";
import { countedOf } from "../commands/ranges.ts";
import type { Condition } from "../commands/txn-types.ts";
import type { CallBudget } from "./call-budget.ts";
import { RangeGuards } from "./range-guards.ts";

type Read = (revision: number) => StoreCommandOf<"getAt" | "rangeAt" | "count">;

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
  readonly #ranges = new RangeGuards();
  readonly #begun: Promise<unknown>[] = [];
  #revision: number | null = null;

  constructor(commands: Commands, budget: CallBudget) {
    this.#commands = commands;
    this.#budget = budget;
  }

  /** The revision that the attempt reads, or 0 before its first answer. */
  get revision(): number {
    return this.#revision ?? NEWEST;
  }

  /** For the ranges that were read or counted: the results are still the same. */
  get unchangedRanges(): Comparison[] {
    return this.#ranges.comparisonsAt(this.revision);
  }

  /** How many keys `unchangedRanges` compares. */
  get comparedKeys(): number {
    return this.#ranges.comparedKeys;
  }

  /** `name` is the key with its namespace prefix, in latin1. Callers share the result, and must not change it. */
  read(name: string): Promise<Uint8Array | null> {
    return this.#values.getOrInsertComputed(name, () => this.#track(this.#fetch(bytesOf(name))));
  }

  /** The first `limit` keys, in latin1, with their values. Keys beyond these may change without a conflict. */
  scan(range: KeyRange, options: { limit: number; reverse: boolean }): Promise<Map<string, Uint8Array>> {
    return this.#track(this.#scan(range, options));
  }

  count(range: KeyRange): Promise<number> {
    return this.#track(this.#count(range));
  }

  /** Resolves when the reads so far have their values, or their errors are in `errors`. */
  settled(): Promise<unknown> {
    return Promise.all(this.#begun);
  }

  /** Leaves out the conditions that `unchanged` has too, so that they do not count twice towards the limits. */
  withoutImplied(conditions: readonly RevisionCondition[]): readonly RevisionCondition[] {
    if (conditions.length === 0) return conditions;
    const revisions = new Map(this.unchanged.map(({ of, operand }) => [latin1(of), operand]));
    return conditions.filter(({ of, operand }) => revisions.get(latin1(of)) !== operand);
  }

  #track<R>(read: Promise<R>): Promise<R> {
    this.#begun.push(read.catch((error: unknown) => this.errors.push(error)));
    return read;
  }

  async #fetch(key: Uint8Array): Promise<Uint8Array | null> {
    const entry = (await this.#find((revision) => ({ type: "getAt", key, revision }), entryAtOf))?.entry;
    this.unchanged.push(atRevision(key, entry?.modRevision ?? 0));
    return entry?.value ?? null;
  }

  async #scan(range: KeyRange, { limit, reverse }: { limit: number; reverse: boolean }) {
    const values = new Map<string, Uint8Array>();
    let rest = wireRangeOf(range);
    let last: string | null = null;
    while (values.size < limit) {
      const part = { limit: Math.min(limit - values.size, RANGE_ENTRIES_MAX), reverse, keysOnly: false, ...rest };
      const page = await this.#find((revision) => ({ type: "rangeAt", revision, ...part }), expected("pageAt"));
      for (const { key, value } of page?.entries ?? []) {
        if (value === null) throw unexpected("an entry without its value");
        last = latin1(key);
        values.set(last, value);
      }
      if (!page?.next) break;
      rest = reverse ? { from: rest.from, to: page.next } : { from: page.next, to: rest.to };
    }
    if (values.size < limit) this.#ranges.addRead(range, values.keys());
    else if (last !== null)
      this.#ranges.addRead(reverse ? { ...range, from: last } : { ...range, to: `${last}\0` }, values.keys());
    return values;
  }

  async #count(range: KeyRange): Promise<number> {
    let count = 0;
    for (let rest = wireRangeOf(range); ;) {
      const counted = await this.#find((revision) => ({ type: "count", revision, ...rest }), countedOf);
      count += counted?.count ?? 0;
      if (!counted?.next) break;
      rest = { from: counted.next, to: rest.to };
    }
    this.#ranges.addCount(range, count);
    return count;
  }

  /**
   * The first answer fixes the revision. Concurrent reads do not wait for it, because they usually see the same. Null
   * means that there are no keys.
   */
  async #find<A extends { revision: number }>(read: Read, decode: (result: StoreResult) => A): Promise<A | null> {
    const answer = await this.#ask(read(this.#revision ?? NEWEST), decode);
    this.#revision ??= answer.revision;
    if (answer.revision === this.#revision) return answer;
    // The empty store's revision cannot be asked for, but it has no keys.
    if (this.#revision === NEWEST) return null;
    return await this.#ask(read(this.#revision), decode);
  }

  #ask<A>(command: ReturnType<Read>, decode: (result: StoreResult) => A): Promise<A> {
    // A request without any time could still be answered, and keep an abandoned function running.
    if (this.#budget.leftMs === 0) return Promise.reject(this.#budget.timedOut({ outcome: "not-sent" }));
    // The commit compares only revisions, so it would not notice a value that one replica has made up.
    const options = { consistency: "linearizable", ...this.#budget.rest } as const;
    return this.#budget.waitFor(this.#commands.read(options, () => command, decode));
  }
}
