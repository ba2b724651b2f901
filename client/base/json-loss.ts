/** Finds what JSON or a schema would drop or replace without an error, such as a Map, NaN or an unknown field. */
import { isRecord, kindOf } from "./kinds.ts";

export interface Loss {
  /** From the value down to the field. */
  readonly path: PropertyKey[];
  readonly what: string;
}

/** Call it only for a value that `stringifyJson` has accepted, which has no cycle. An undefined field is no loss. */
export function findLoss(given: unknown): Loss | null {
  if (typeof given === "string" || typeof given === "boolean" || typeof given === "bigint" || given === null)
    return null;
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

/** Also for an object of another realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}
