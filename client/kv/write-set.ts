/**
 * The buffered writes of one attempt of `Kv.transact`, validated and encoded: one for each key, and the appends in the
 * order of their calls.
 */

import { latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { JsonForm } from "../../protocol/base/json-form.ts";
import { addToCounter, COUNTER_MAX, COUNTER_MIN, counterBytes, fitsCounter } from "../../protocol/store/counters.ts";
import { type KeyRange, overlaps, rangeOfKey } from "../../protocol/store/key-ranges.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import { conditionOf } from "../base/arguments.ts";
import { bytes } from "../base/codecs.ts";
import { ConflictError } from "../base/errors.ts";
import { invalidCall } from "../base/kinds.ts";
import type { Appended, CounterOptions, CreationOptions, ExpiryOptions, Key } from "../base/kv-types.ts";
import { readResult, unexpected } from "../base/results.ts";
import {
  appendCommand,
  appendedOf,
  type Increment,
  incrementCommand,
  incrementedOf,
} from "../commands/derived-writes.ts";
import type { Scope } from "../commands/scope.ts";
import { creationOperation, type Draft, putOperation, withOwnBytes } from "../leases/expiring-writes.ts";
import { atRevision, type RevisionCondition } from "./read-set.ts";
import type { Incremented, TransactPutOptions } from "./transact-types.ts";

interface Operation {
  readonly expiry?: ExpiryOptions;
  readonly draft: Draft;
}

export interface Write extends Operation {
  /** Null for a deletion. An increment's value follows from the stored one. */
  readonly value: Uint8Array | null | Increment;
}

interface Entry extends Operation {
  /** With the namespace prefix, in latin1. */
  readonly prefix: string;
}

export const isIncrement = (value: Write["value"]): value is Increment => value !== null && "by" in value;

export class WriteSet {
  /** Those of `ifAbsent` and `ifRevision`. They stay if a later write replaces their put. */
  readonly conditions: RevisionCondition[] = [];
  /** An append has no key yet, so it gets a symbol. The order of the map is that of the commit's operations. */
  readonly #operations = new Map<string | symbol, Write | Entry>();
  /** Each fills in the result of a call, from that of the operation with this key. */
  readonly #settlers: { readonly of: string | symbol; readonly settle: (result: Uint8Array) => void }[] = [];

  get drafts(): Draft[] {
    return Array.from(this.#operations.values(), ({ draft }) => draft);
  }

  get ttls(): number[] {
    return [...new Set([...this.#operations.values()].flatMap(({ expiry }) => expiry?.ttl ?? []))];
  }

  /** `key` includes its namespace prefix. */
  find(key: Uint8Array): Write | undefined {
    return this.#operations.get(latin1(key)) as Write | undefined;
  }

  /** The written keys of the range, in latin1. */
  within(range: KeyRange): Map<string, Write> {
    const inside = [...this.#operations].filter(
      ([name]) => typeof name === "string" && overlaps(range, rangeOfKey(name)),
    );
    return new Map(inside as [string, Write][]);
  }

  /** The prefixes of the appends so far, in latin1. */
  get appendedTo(): string[] {
    return [...this.#operations.values()].flatMap((each) => ("prefix" in each ? each.prefix : []));
  }

  /**
   * `exists` is set if the transaction has read the key.
   * @throws ConflictError if an earlier write of the transaction makes the put's condition false
   */
  put<T>(scope: Scope<T>, key: Key, value: T, options: TransactPutOptions, exists?: boolean): void {
    let { ifAbsent: _, ifRevision: __, ...expiry } = options;
    const revision = conditionOf(options);
    const earlier = this.#replaced(scope.key(key));
    // Replicas never see the earlier write, so its effect on the expiry is applied here. A deletion leaves none to
    // keep.
    if (expiry.keepTtl && earlier) expiry = earlier.expiry ?? { ...expiry, keepTtl: false };
    const put = withOwnBytes(scope.put(key, value, expiry));
    if (revision !== null && !earlier) this.conditions.push(atRevision(put.key, revision));
    else if (revision !== null && !(revision === 0 && earlier?.value === null)) {
      const why = "the transaction has already written it";
      throw new ConflictError(0n, `the condition of tx.put() for ${keyText(latin1(put.key))} is false: ${why}`);
    }
    this.#operations.set(latin1(put.key), { value: put.value, expiry, draft: putOperation(put, expiry, exists) });
  }

  delete<T>(scope: Scope<T>, key: Key): void {
    const command = { type: "delete", key: scope.key(key), ifRevision: null } as const;
    this.#replaced(command.key);
    this.#operations.set(latin1(command.key), { value: null, draft: () => command });
  }

  append<T>(scope: Scope<T>, prefix: Key, value: T, expiry: CreationOptions): Appended {
    const command = appendCommand(scope, prefix, value, expiry);
    const of = Symbol();
    this.#operations.set(of, { prefix: latin1(command.prefix), expiry, draft: creationOperation(command, expiry) });
    const { result, settle } = pendingResult<Appended>("tx.append", ["key", "keyBytes", "revision"]);
    this.#settlers.push({ of, settle: (answer) => settle(appendedOf(prefix, readResult(answer))) });
    return result;
  }

  /** @throws QuorateError NOT_AN_INTEGER, OUT_OF_RANGE if the transaction's earlier writes make it fail */
  increment(scope: Scope<unknown>, key: Key, by: number | bigint, options: CounterOptions): Incremented {
    const { min: _, max: __, ...expiry } = options;
    const command = incrementCommand(scope, key, by, options);
    const of = latin1(command.key);
    const earlier = this.find(command.key);
    const { result, settle } = pendingResult<Incremented>("tx.increment", ["value"]);
    if (earlier && !isIncrement(earlier.value)) {
      const value = valueAfter(command, earlier.value);
      this.put(scope.withCodec(bytes), key, counterBytes(value), { ...expiry, keepTtl: true });
      this.#settlers.push({ of, settle: () => settle({ value }) });
      return result;
    }
    const joined = earlier ? joinIncrements(earlier.value as Increment, command) : command;
    // Only the first increment can create the key.
    const creation = earlier?.expiry ?? expiry;
    this.#operations.set(of, { value: joined, expiry: creation, draft: creationOperation(joined, creation) });
    const addedLater = (): bigint => ((this.find(command.key) as Write).value as Increment).by - joined.by;
    this.#settlers.push({
      of,
      settle: (answer) => settle({ value: incrementedOf(readResult(answer)) - addedLater() }),
    });
    return result;
  }

  /** Call after the commit, with the result of each draft. */
  settle(results: readonly Uint8Array[]): void {
    if (this.#settlers.length === 0) return;
    if (results.length !== this.#operations.size) throw unexpected("a different number of results than operations");
    const resultOf = new Map(Array.from(this.#operations.keys(), (name, at) => [name, results[at]]));
    for (const { of, settle } of this.#settlers) settle(resultOf.get(of) as Uint8Array);
  }

  /** Replacing an increment would drop its bounds and its result. @throws QuorateError DUPLICATE_KEY */
  #replaced(key: Uint8Array): Write | undefined {
    const earlier = this.find(key);
    if (!earlier || !isIncrement(earlier.value)) return earlier;
    const todo = "to decide by its value, use tx.get() and then tx.put() or tx.delete()";
    const message = `the transaction has already incremented ${keyText(latin1(key))}; ${todo}`;
    throw new QuorateError("DUPLICATE_KEY", message, { outcome: "not-sent" });
  }
}

interface Pending<R> {
  /** Reading a field throws until `settle` is called. Afterwards it is an ordinary result. */
  readonly result: R;
  settle(fields: R): void;
}

/** The results of `tx.append` and `tx.increment`, which exist only once the transaction has committed. */
function pendingResult<R extends object>(call: string, names: readonly (keyof R)[]): Pending<R> {
  const result = new JsonForm();
  const get = (): never => {
    throw invalidCall(call, "has a result only after the commit; return it from the function, and read it afterwards");
  };
  for (const name of names) Object.defineProperty(result, name, { get, enumerable: true, configurable: true });
  // Otherwise a template string would put "[object Object]" into another value.
  Object.defineProperty(result, Symbol.toPrimitive, { get, configurable: true });
  return {
    result: result as R,
    settle(fields) {
      Reflect.deleteProperty(result, Symbol.toPrimitive);
      for (const name of names) Object.defineProperty(result, name, { value: fields[name] });
    },
  };
}

/** The value that the replicas would compute. @throws QuorateError NOT_AN_INTEGER, OUT_OF_RANGE */
export function valueAfter(increment: Increment, stored: Uint8Array | null): bigint {
  const value = addToCounter(latin1(increment.key), stored, increment);
  if (typeof value === "bigint") return value;
  throw new QuorateError(value.code, value.message, { outcome: "not-sent" });
}

/**
 * One increment that succeeds exactly if both would, one after the other, because a commit may write each key only
 * once. So the bounds of the first move by the amount of the second. @throws QuorateError OUT_OF_RANGE
 */
function joinIncrements(first: Increment, second: Increment): Increment {
  const by = first.by + second.by;
  const min = higher((first.min ?? COUNTER_MIN) + second.by, second.min ?? COUNTER_MIN);
  const max = lower((first.max ?? COUNTER_MAX) + second.by, second.max ?? COUNTER_MAX);
  if (min <= max && fitsCounter(by)) return { ...first, by, min, max };
  const message = `together, the transaction's increments of ${keyText(latin1(first.key))} exceed their bounds`;
  throw new QuorateError("OUT_OF_RANGE", message, { outcome: "not-sent" });
}

const higher = (a: bigint, b: bigint): bigint => (a > b ? a : b);
const lower = (a: bigint, b: bigint): bigint => (a < b ? a : b);
