/** Finds what JSON or a schema would drop or replace without an error, such as a Map, NaN or an unknown field. */
import { isRecord, kindOf } from "./options.ts";

export interface Loss {
  /** From the value down to the field. */
  readonly path: PropertyKey[];
  readonly what: string;
}

/** Call it only for a value that `JSON.stringify` has accepted, which has no cycle. An undefined field is no loss. */
export function findLoss(given: unknown): Loss | null {
  if (typeof given === "string" || typeof given === "boolean" || given === null) return null;
  if (typeof given === "number") return Number.isFinite(given) ? null : { path: [], what: `${given}` };
  // A Buffer has a JSON form, but is read back as an object.
  if (ArrayBuffer.isView(given)) return { path: [], what: kindOf(given) };
  const hasForm = typeof (given as { toJSON?: unknown } | undefined)?.toJSON === "function";
  const value: unknown = hasForm ? (given as { toJSON(): unknown }).toJSON() : given;
  if (value === null) return kindOf(given).endsWith(" Date") ? { path: [], what: "an invalid Date" } : null;
  if (typeof value !== "object") return hasForm ? findLoss(value) : { path: [], what: kindOf(value) };
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      const loss = findLoss(value[at]);
      if (loss) return { path: [at, ...loss.path], what: loss.what };
    }
    return null;
  }
  const names = Object.keys(value);
  if (!isPlain(value) && (names.length === 0 || !isRecord(value)))
    return { path: [], what: isRecord(value) ? "an object without public fields" : kindOf(value) };
  for (const name of names) {
    const field: unknown = value[name as keyof typeof value];
    const loss = field === undefined ? null : findLoss(field);
    if (loss) return { path: [name, ...loss.path], what: loss.what };
  }
  return null;
}

/** The path of a field that `given` has, and that a schema has left out of `kept`. */
export function findDropped(given: unknown, kept: unknown): PropertyKey[] | null {
  if (given === kept || typeof given !== "object" || typeof kept !== "object" || !given || !kept) return null;
  if (Array.isArray(given) !== Array.isArray(kept) || "toJSON" in given) return null;
  for (const [name, field] of Object.entries(given)) {
    if (field !== undefined && !(name in kept)) return [name];
    const path = findDropped(field, Reflect.get(kept, name));
    if (path) return [name, ...path];
  }
  return null;
}

/** True if the JSON text has an integer that `JSON.parse` rounds, such as an id of 64 bits. */
export function hasRoundedInteger(text: string): boolean {
  return (
    /(?<![\d.])(?:\d{17}|9\d{15})/.test(text) &&
    numbersIn(text).some((token) => /^-?\d{16,}$/.test(token) && isRounded(token))
  );
}

/** Also for a decimal number, which is usually read as an approximation, but must not be written back as one. */
export function hasRoundedNumber(text: string): boolean {
  return /[\d.]{16}|[eE][+-]?\d{3}/.test(text) && numbersIn(text).some(isRounded);
}

function numbersIn(text: string): string[] {
  // Without its escapes, a string is a simple pattern that needs no backtracking.
  return (text.replace(/\\./g, "").match(/"[^"]*"|-?\d[\d.eE+-]*/g) ?? []).filter((token) => !token.startsWith('"'));
}

/** Other languages print a double with more digits than JavaScript, which is no loss. */
function isRounded(token: string): boolean {
  const [number, digits] = [Number(token), digitsOf(token)];
  if (digits === digitsOf(`${number}`)) return false;
  if (/^-?\d+$/.test(token)) return !Number.isFinite(number) || `${BigInt(number)}` !== token;
  return digits.length > 100 || digits !== digitsOf(number.toPrecision(digits.length));
}

/** The significant digits of a number. */
function digitsOf(token: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(token.replace(/[eE].*|\./g, ""))?.[0] ?? "";
}

/** Also for an object of another realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}
