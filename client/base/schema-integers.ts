/**
 * Gives a schema each integer beyond 2^53 as a bigint or as a number, whichever its field wants. A Standard Schema can
 * only be tried. That it accepts a bigint says too little: `z.number().catch(0)` accepts one, and replaces it.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { isAmbiguous, type parseJson } from "./json-numbers.ts";
import { sameValue } from "./same-value.ts";

/** `Symbol` makes junk: a field that gives the same result for junk makes no use of its input. */
type Form = typeof BigInt | typeof Number | typeof Symbol;

/** What the schema has made of the text. Each list has one element for each integer. */
interface Reading<T> {
  readonly forms: readonly Form[];
  readonly result: T;
  /** What the result has in the integer's place, or else in the nearest place above it. */
  readonly found: readonly unknown[];
  readonly kept: readonly boolean[];
}

/** @throws what `parse` or `validate` throws; QuorateError DECODE_FAILED if a fallback would replace an integer */
export function validateJson<T>(text: string, parse: typeof parseJson, validate: (value: unknown) => T): T {
  const integers: string[] = [];
  const stored = parse(text, (digits) => {
    integers.push(digits);
    return BigInt(digits);
  });
  if (integers.length === 0) return validate(stored);
  const read = (forms: readonly Form[]): Reading<T> | null => {
    let next = 0;
    try {
      const result = validate(parse(text, (digits) => forms[next++]?.(digits)));
      const found = placesIn(result, stored, []);
      return { forms, result, found, kept: integers.map((digits, at) => shows(found[at], digits)) };
    } catch {
      return null;
    }
  };
  const vary = (base: Reading<T>, form: Form, isChosen: (at: number) => boolean): Reading<T> | null => {
    const forms = base.forms.map((old, at) => (!base.kept[at] && isChosen(at) ? form : old));
    return forms.every((each, at) => each === base.forms[at]) ? base : read(forms);
  };
  const ambiguous = integers.map(isAmbiguous);
  const exact = read(integers.map(() => BigInt));
  let best = exact ?? read(ambiguous.map((is) => (is ? Number : BigInt)));
  if (best === null) return validate(parse(text));
  if (exact !== null) {
    const rounded = vary(exact, Number, (at) => ambiguous[at] === true);
    const ignores = ignoredIn(exact, rounded && vary(exact, Symbol, (at) => ambiguous[at] === true));
    best = vary(exact, Number, (at) => ambiguous[at] === true && (rounded?.kept[at] || ignores(at))) ?? exact;
  }

  // A field such as `z.coerce.bigint()` takes a number too, but its result then has other digits.
  const { found, kept } = best;
  const coerced = vary(best, BigInt, (at) => typeof found[at] === "bigint");
  if (coerced && kept.every((was, at) => !was || coerced.kept[at])) best = coerced;

  const rounded = vary(best, Number, (at) => !ambiguous[at]);
  const wantsNumber = (at: number): boolean => !ambiguous[at] && !best.kept[at] && rounded?.kept[at] === true;
  const ignores = ignoredIn(best, vary(best, Symbol, wantsNumber));
  const replaced = integers.find((_, at) => wantsNumber(at) && ignores(at));
  if (replaced === undefined) return best.result;
  const why = `the schema takes ${replaced} only as a number, which would round it`;
  throw new QuorateError("DECODE_FAILED", `${why}; declare that field as a bigint`);
}

/** Whether junk in an integer's place has given the same. */
function ignoredIn<T>({ found }: Reading<T>, junk: Reading<T> | null): (at: number) => boolean {
  // Many integers may share one large object, if the schema drops their fields.
  const compared = new Map<unknown, Map<unknown, boolean>>();
  return (at) =>
    junk !== null &&
    compared
      .getOrInsert(found[at], new Map())
      .getOrInsertComputed(junk.found[at], (same) => sameValue(found[at], same));
}

/** Appends in the order in which `parseJson` converts the integers. */
function placesIn(result: unknown, stored: unknown, found: unknown[]): unknown[] {
  if (typeof stored === "bigint") found.push(result);
  if (typeof stored !== "object" || stored === null) return found;
  for (const [name, field] of Object.entries(stored))
    placesIn(Object.hasOwn(Object(result), name) ? Reflect.get(Object(result), name) : result, field, found);
  return found;
}

function shows(value: unknown, digits: string): boolean {
  return typeof value === "bigint" ? `${value}` === digits : value === digits || value === Number(digits);
}
