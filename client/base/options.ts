/**
 * Warns of arguments that a call ignores: `ifrevision` would silently make a write unconditional. It warns once instead
 * of throwing, so that programs that pass extra options keep working.
 */

import type { CallOptions } from "./kv-types.ts";
import { emitWarning } from "./warning.ts";

/** The names of all options of `O`; the compiler checks that none is missing. */
export type Known<O> = Readonly<Record<keyof Required<O>, true>>;

export const CALL: Known<CallOptions> = { signal: true, timeoutMs: true };

/** Every put and get runs this, so it allocates nothing for a plain object with known options. */
export function checkOptions<O extends object>(call: string, options: O, known: Known<O>): void {
  if (options?.constructor === Object || isRecord(options)) {
    for (const name in options) if (!Object.hasOwn(known, name)) warnOfOption(call, name, known);
  } else if (!isSwitchedOff(options)) warnOnce(call, `expects an object, not ${kindOf(options)}`);
}

/** The results of `condition && { ... }` that mean no options. Not 0n, which as a revision means "only if absent". */
function isSwitchedOff(options: unknown): boolean {
  return options === false || options === 0 || options === "";
}

/** For an argument after the last parameter. Numbers pass, because `keys.map(op.delete)` adds an index. */
export function checkSurplus(call: string, argument: unknown, advice: string): void {
  if (argument !== undefined && typeof argument !== "number") warnOnce(call, `ignores its extra argument; ${advice}`);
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

/** For each call, so that one call with arbitrary fields cannot silence the others. */
const WARNED_MAX = 100;
const warned = new Map<string, Set<string>>();

function isNew(call: string, topic: string): boolean {
  const topics = warned.get(call) ?? new Set();
  if (topics.has(topic) || topics.size >= WARNED_MAX) return false;
  warned.set(call, topics.add(topic));
  return true;
}

export function warnOnce(call: string, text: string): void {
  if (isNew(call, text)) emitWarning(`${call}() ${text}`);
}

export const USE_COMPARE = "in a transaction, pass conditions to if(), such as compare(key).missing()";

function warnOfOption(call: string, name: string, known: object): void {
  if (!isNew(call, name)) return;
  const names = Object.keys(known);
  const meant = names.find((other) => resembles(other, name));
  let advice = meant ? `did you mean ${meant}?` : `it has ${names.join(", ")}`;
  if (call.startsWith("op.") && name.startsWith("if")) advice = USE_COMPARE;
  emitWarning(`${call}() has no option ${JSON.stringify(name)}, and ignores it; ${advice}`);
}

const letters = (name: string): string => name.toLowerCase().replace(/[^a-z]/g, "");

/** Whether the names differ only in case and punctuation, or in one letter. */
function resembles(known: string, name: string): boolean {
  const [a, b] = [letters(known), letters(name)];
  if (a === b) return true;
  const [long, short] = a.length >= b.length ? [a, b] : [b, a];
  let at = 0;
  while (at < short.length && long[at] === short[at]) at++;
  const rest = long.slice(at + 1);
  return rest === short.slice(long.length === short.length ? at + 1 : at);
}
