/** Reads and writes JSON without rounding its numbers. */

interface RawJson {
  readonly rawJSON: string;
}

/** The most that `toExponential` accepts. */
const FRACTION_DIGITS_MAX = 100;

/** TypeScript does not declare the access to source text yet. */
export const Json = JSON as unknown as {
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
  return `${BigInt(number)}` === digits || significant(number.toExponential()) === significant(digits);
}

/** Whether no double prints with these digits, neither in its shortest form nor in a longer one such as `%.17g`. */
export function exceedsDouble(source: string): boolean {
  const [number, digits] = [Number(source), significant(source)];
  const asLong = number.toExponential(Math.max(0, Math.min(digits.length - 1, FRACTION_DIGITS_MAX)));
  return digits !== significant(number.toExponential()) && digits !== significant(asLong);
}

function significant(source: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(source.replace(/\.|e.*/gi, ""))?.[0] ?? "";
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
