/** The kinds of arguments that the entrance knows (entrance.ts). */
import { isBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";
import { fitsCounter } from "../../protocol/store/counters.ts";

/** Returns what the call should use for the parameter or option `name`. @throws QuorateError INVALID_ARGUMENT */
export type Kind = (value: unknown, name: string, call: string) => unknown;

export function invalidCall(call: string, text: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", `${call}() ${text}`);
}

export function wrong(call: string, name: string, expected: string, value: unknown): QuorateError {
  return invalidCall(call, `expects ${expected} for ${name}, not ${kindOf(value)}`);
}

/** False for arrays, bytes, promises and other built-in objects. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** Names a wrong argument, but shows no text or bytes, which may be a secret. */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null || typeof value === "number") return `${value}`;
  if (typeof value === "bigint") return `${value}n`;
  return `a value of type ${typeof value === "object" ? Object.prototype.toString.call(value).slice(8, -1) : typeof value}`;
}

const same = (value: unknown): unknown => value;

/** `own` makes the copy, if the caller could change the value. */
export function kind(expected: string, holds: (value: unknown) => boolean, own = same): Kind {
  return (value, name, call) => {
    if (!holds(value)) throw wrong(call, name, expected, value);
    return own(value);
  };
}

export function oneOf(...values: readonly unknown[]): Kind {
  return kind(values.map((each) => JSON.stringify(each)).join(" or "), (value) => values.includes(value));
}

export function listOf(item: Kind): Kind {
  return (value, name, call) => {
    if (!Array.isArray(value)) throw wrong(call, name, "an array", value);
    return Array.from(value, (each) => item(each, name, call));
  };
}

/** Null and undefined both mean none. */
export function orNone(other: Kind): Kind {
  return (value, name, call) => (value === undefined || value === null ? undefined : other(value, name, call));
}

/** For an object of options that may be empty, but not be left out. */
export function given(options: Kind): Kind {
  return (value, name, call) => {
    if (!value) throw wrong(call, name, "an object", value);
    return options(value, name, call);
  };
}

/** An object of which only its owner knows what a copy would need, such as a codec. */
export function objectWith(expected: string, method: PropertyKey): Kind {
  return kind(expected, (value) => typeof Reflect.get(Object(value), method) === "function");
}

const isText = (value: unknown): value is string => typeof value === "string";
const isNumber = (value: unknown): value is number => typeof value === "number" && !Number.isNaN(value);
const isBetween = (value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): boolean =>
  Number.isInteger(value) && (value as number) >= min && (value as number) <= max;
const isRevisionFrom = (min: number) => (value: unknown) => typeof value === "bigint" && isBetween(Number(value), min);
const isLeaseId = (value: unknown): boolean => isText(value) && /^[0-9a-f]{16}$/.test(value);

/** The text "false", as from a variable or a URL, would switch an option on. */
export const FLAG: Kind = kind("true or false", (value) => typeof value === "boolean");
export const TEXT: Kind = kind("a string", isText);
export const BYTES: Kind = kind("a Uint8Array", isBytes, ownCopy);
export const KEY: Kind = kind("a string or a Uint8Array", (value) => isText(value) || isBytes(value), ownCopy);
export const FUNCTION: Kind = kind("a function", (value) => typeof value === "function");
/** Not copied, so it may also be a module, or an instance of a class that has its own `Symbol.toStringTag`. */
export const OBJECT: Kind = kind(
  "an object",
  (value) => typeof value === "object" && value !== null && !(Symbol.iterator in value) && !("then" in value),
);
export const DATA: Kind = kind("an object", isRecord, ownCopy);
const pathOrData = (expected: string): Kind => kind(expected, (value) => isText(value) || isRecord(value), ownCopy);
export const PATH_OR_DATA: Kind = pathOrData("a string or an object");
export const IDENTITY: Kind = pathOrData("a path, or identityFromKeyFile(text),");
export const SIGNAL: Kind = orNone(objectWith("an AbortSignal", "addEventListener"));
export const CODEC: Kind = objectWith("a codec, such as json()", "decode");
/** A value that the call encodes at once, so that only its codec judges it. */
export const VALUE: Kind = same;
/** A value that is encoded later. */
export const KEPT_VALUE: Kind = (value) => ownCopy(value);
/** Infinity means no timeout. With 0 or less the call times out at once. */
export const TIMEOUT: Kind = kind("a number of milliseconds", isNumber);
export const DURATION: Kind = kind("a number of milliseconds above 0", (value) => isNumber(value) && value > 0);
export const INTEGER: Kind = kind("a non-negative integer", (value) => isBetween(value, 0));
export const COUNT: Kind = kind("a non-negative integer", (value) => isBetween(value, 0) || value === Infinity);
export const AMOUNT: Kind = kind(
  "a safe integer, or a bigint of 64 bits,",
  (value) => Number.isSafeInteger(value) || (typeof value === "bigint" && fitsCounter(value)),
);
export const DEADLINE: Kind = kind(
  "a time such as Date.now() + 5_000",
  (value) => isNumber(value) && (Number.isSafeInteger(Math.floor(value)) || value === Infinity),
);
const BIGINT: Kind = kind("a non-negative bigint, such as 17n,", isRevisionFrom(0));
/** Also the number 0, as in `entry?.modRevision ?? 0`. Any other number is more likely a count or a time. */
export const REVISION: Kind = (value, name, call) => (value === 0 ? 0n : BIGINT(value, name, call));
export const READABLE_REVISION: Kind = kind("a bigint of at least 1n", isRevisionFrom(1));
export const SECONDS: Kind = kind(`whole seconds from ${LEASE_SECONDS_MIN} to ${LEASE_SECONDS_MAX}`, (value) =>
  isBetween(value, LEASE_SECONDS_MIN, LEASE_SECONDS_MAX),
);
export const LEASE: Kind = kind("the result of kv.lease(), or an id of 16 hexadecimal digits,", (value) =>
  isLeaseId(isRecord(value) ? value.id : value),
);
export const CLIENT_ID: Kind = kind(
  "a client's id of 64 hexadecimal digits",
  (value) => isText(value) && /^[0-9a-f]{64}$/i.test(value),
  (id) => (id as string).toLowerCase(),
);
export const CONSISTENCY: Kind = oneOf("linearizable", "local");
export const ON_INVALID: Kind = kind(
  '"skip", "throw" or a function',
  (value) => value === "skip" || value === "throw" || typeof value === "function",
);
/** In a read, an end that is undefined or null is open. */
export const BOUNDS = { prefix: KEY, from: orNone(KEY), to: orNone(KEY) } as const;

/**
 * Copies an argument that is encoded only later, so that a caller may reuse its buffers and objects.
 * It copies bytes, dates, arrays and plain objects. An instance of a class, or an object with its own JSON form, stays,
 * because only its codec knows it.
 */
function ownCopy<T>(value: T, copies?: Map<object, unknown>): T {
  if (typeof value !== "object" || value === null) return value;
  if (isBytes(value)) return Uint8Array.prototype.slice.call(value) as T;
  if (ArrayBuffer.isView(value) || value instanceof Date) return structuredClone(value);
  const prototype: unknown = Object.getPrototypeOf(value);
  if ((prototype !== Array.prototype && prototype !== Object.prototype) || "toJSON" in value) return value;
  const seen = copies ?? new Map<object, unknown>();
  if (seen.has(value)) return seen.get(value) as T;
  const copy = (Array.isArray(value) ? value.slice() : { ...value }) as Record<string, unknown>;
  seen.set(value, copy);
  for (const name of Object.keys(copy)) if (typeof copy[name] === "object") copy[name] = ownCopy(copy[name], seen);
  return copy as T;
}
