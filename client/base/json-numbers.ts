/** Reads and writes JSON without rounding its numbers. */

import { isRecord } from "./kinds.ts";
import { countLeaves } from "./value-parts.ts";

interface RawJson {
  readonly rawJSON: string;
}

/** The stored texts of numbers that read the same, and how many of them a rewrite has used. */
interface Sources {
  readonly sources: string[];
  used: number;
}

/** TypeScript does not declare the access to source text yet. */
const Json = JSON as unknown as {
  parse(text: string, reviver: (name: string, value: unknown, context: { source: string }) => unknown): unknown;
  rawJSON(text: string): RawJson;
  isRawJSON(value: unknown): value is RawJson;
};

/** Whether a number prints this integer with the same digits, so that the program may have written it as one. */
export function isAmbiguous(digits: string): boolean {
  return digits === `${Number(digits)}`;
}

/** Whether a number holds this integer exactly, or prints it with the same significant digits. */
export function fitsNumber(digits: string): boolean {
  const number = Number(digits);
  if (!Number.isFinite(number)) return false;
  return `${BigInt(number)}` === digits || number.toExponential().replace(/\.|e.*/g, "") === digits.replace(/0+$/, "");
}

/** `convert` gets each integer beyond 2^53. By default, it becomes a bigint unless it is ambiguous. */
export function parseJson(
  text: string,
  convert: (digits: string) => unknown = (digits) => (isAmbiguous(digits) ? Number : BigInt)(digits),
): unknown {
  // A reviver is several times slower.
  if (!/(?<![\d.])(?:\d{17}|9\d{15})/.test(text)) return JSON.parse(text);
  return Json.parse(text, (_, value, { source }) =>
    typeof value !== "number" || Number.isSafeInteger(value) || !/^-?\d+$/.test(source) ? value : convert(source),
  );
}

/** Writes a bigint as an integer. */
export function stringifyJson(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    return JSON.stringify(value, (_, field) => (typeof field === "bigint" ? Json.rawJSON(`${field}`) : field));
  }
}

/**
 * A copy of `value` in which each unchanged number has the digits that it has in `stored`, such as 1.0 or 1e400. A
 * *place* is a path without its array indexes, so a number keeps its digits when its element moves. `decode` reads
 * `stored` as the program has got it.
 * @throws Error if different stored numbers at one place read as the same, and it is unclear which of them remain
 */
export function withStoredDigits(value: unknown, stored: string, decode: (text: string) => unknown): unknown {
  if (JSON.stringify(JSON.parse(stored)) === stored) return value;
  // Places are numbered, because a whole path for each would cost quadratic time.
  const places = new Map<string, number>();
  // By place and value, which has a tilde if it is that of a bigint.
  const numbers = new Map<string, Sources>();
  // By place and value, those that are written as decimals but read as whole numbers.
  const decimals = new Set<string>();
  const note = (field: unknown, place: number): void => {
    if (Json.isRawJSON(field)) {
      const key = `${place} ${typeof parseJson(field.rawJSON) === "bigint" ? "~" : ""}${Number(field.rawJSON)}`;
      numbers.getOrInsert(key, { sources: [], used: 0 }).sources.push(field.rawJSON);
      if (/[.e]/i.test(field.rawJSON) && Number.isInteger(Number(field.rawJSON)))
        decimals.add(`${place} ${BigInt(Number(field.rawJSON))}`);
    } else if (typeof field === "object" && field !== null) {
      for (const [name, inner] of Object.entries(field)) {
        const step = Array.isArray(field) ? `${place}` : `${place} ${name}`;
        note(inner, places.getOrInsert(step, places.size + 1));
      }
    }
  };
  let decoded: ReadonlyMap<unknown, number> | undefined;
  const sourcesOf = (number: number, place: number): Sources | undefined => {
    const [own, ofBigint] = [numbers.get(`${place} ${number}`), numbers.get(`${place} ~${number}`)];
    if (own || !ofBigint) return own;
    // A schema may have turned the bigint into this number. If not, the program has written a new integer.
    decoded ??= countLeaves(decode(stored));
    return decoded.has(number) ? ofBigint : undefined;
  };
  const restore = (field: unknown, place: number | undefined): unknown => {
    if (place === undefined) return field;
    // A schema may have turned a decimal into a bigint.
    if (typeof field === "bigint" && decimals.has(`${place} ${field}`)) return restore(Number(field), place);
    // Not left to `stringifyJson`, because a program's `BigInt.prototype.toJSON` would turn it into text.
    if (typeof field === "bigint") return numbers.has(`${place} ~${Number(field)}`) ? Json.rawJSON(`${field}`) : field;
    const same = typeof field === "number" && sourcesOf(field, place);
    if (same) return Json.rawJSON(same.sources[same.used++ % same.sources.length] as string);
    if (Array.isArray(field)) return field.map((inner) => restore(inner, places.get(`${place}`)));
    if (!isRecord(field) || "toJSON" in (field as object) || Json.isRawJSON(field)) return field;
    const fields = Object.entries(field as object);
    if (fields.length === 0) return field;
    return Object.fromEntries(fields.map(([name, inner]) => [name, restore(inner, places.get(`${place} ${name}`))]));
  };
  note(
    Json.parse(stored, (_, field, { source }) => (typeof field === "number" ? Json.rawJSON(source) : field)),
    0,
  );
  const restored = restore(value, 0);
  for (const [key, { sources, used }] of numbers) {
    const hasTwin = used > sources.length && numbers.has(key.replace(" ", " ~"));
    const isUnclear = hasTwin || (used > 0 && used !== sources.length && new Set(sources).size > 1);
    if (isUnclear && sources.some((source) => /[\d.]{17}|[eE][+-]?\d{3}/.test(source)))
      throw new Error("the rewrite changes a list whose numbers JavaScript cannot tell apart; update it as text");
  }
  return restored;
}
