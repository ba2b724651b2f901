/**
 * Refuses arguments that a call would ignore: `ifrevision` would make a write unconditional. Every call accepts
 * `signal` and `timeoutMs`, so that a program can spread one object into all of them.
 */

import { QuorateError } from "../../protocol/base/errors.ts";
import { closest } from "../../protocol/base/resemblance.ts";
import type { CallOptions } from "./kv-types.ts";

/** The names of all options of `O`; the compiler checks that none is missing. */
export type Known<O> = Readonly<Record<keyof Required<O>, true>>;

export const CALL: Known<CallOptions> = { signal: true, timeoutMs: true };

/** The text "false", as from a variable or a URL, would switch these on. */
const FLAGS = new Set([
  ..."ifAbsent reverse keysOnly stamps timeLeft initial puts deletes previous progress ordered".split(" "),
  ..."orderedReads secure signed force finish shared compare checkRoundTrip".split(" "),
]);

export const USE_COMPARE = "in a transaction, pass conditions to if(), such as compare(key).missing()";

export function invalidCall(call: string, text: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", `${call}() ${text}`);
}

/**
 * Every put and get runs this, so it allocates nothing for a plain object with known options.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function checkOptions<O extends object>(call: string, options: O, known: Known<O>): void {
  if (options?.constructor !== Object && !isRecord(options)) {
    if (isSwitchedOff(options)) return;
    throw invalidCall(call, `expects an object, not ${kindOf(options)}`);
  }
  for (const name in options) {
    const value = options[name];
    if (value === undefined) continue;
    if (!Object.hasOwn(known, name) && !Object.hasOwn(CALL, name))
      throw invalidCall(call, `has no option ${JSON.stringify(name)}; ${adviceFor(call, name, Object.keys(known))}`);
    if (typeof value !== "string") continue;
    if (FLAGS.has(name)) throw invalidCall(call, `expects true or false for ${name}, not text`);
    if (name === "consistency" && value !== "local" && value !== "linearizable")
      throw invalidCall(call, 'expects "linearizable" or "local" for consistency');
  }
}

function adviceFor(call: string, name: string, names: readonly string[]): string {
  if (call.startsWith("op.") && name.startsWith("if")) return USE_COMPARE;
  if (name === "if") return "pass conditions to kv.txn().if() or kv.transact()";
  const meant = closest(name, names, 1);
  return meant ? `did you mean ${meant}?` : `it has ${names.join(", ")}`;
}

/** The results of `condition && { ... }` that mean no options. Not 0n, which as a revision means "only if absent". */
function isSwitchedOff(options: unknown): boolean {
  return options === false || options === 0 || options === "";
}

/**
 * For an argument after the last parameter. Numbers pass, because `keys.map(op.delete)` adds an index.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function checkSurplus(call: string, argument: unknown, advice: string): void {
  if (argument === undefined || typeof argument === "number") return;
  const isSet = ([name, value]: [string, unknown]): boolean => value !== undefined && !Object.hasOwn(CALL, name);
  if (argument?.constructor === Object && !Object.entries(argument).some(isSet)) return;
  throw invalidCall(call, `takes no further argument; ${advice}`);
}

/** False for arrays, bytes, promises and other built-in objects. */
export function isRecord(value: unknown): boolean {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** Names the type of a wrong argument, but not its value, which may be a secret. */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null) return `${value}`;
  return `a value of type ${typeof value === "object" ? Object.prototype.toString.call(value).slice(8, -1) : typeof value}`;
}
