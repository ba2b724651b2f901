/** Validates one JSON text again and again, with its integers beyond 2^53 in chosen forms, and compares the results. */
import { QuorateError } from "../../protocol/base/errors.ts";
import { fitsNumber, type parseJson } from "./json-numbers.ts";
import { sameValue } from "./same-value.ts";
import { countLeaves, fieldsOf } from "./value-parts.ts";

export type StandardResult<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string; readonly path?: unknown }[] };
export type Validate<T> = (value: unknown) => StandardResult<T>;

const FORMS = {
  bigint: BigInt,
  number: Number,
  /** A field that coerces its input does not tell this from the number. */
  nearest: (digits: string) => BigInt(Number.isFinite(Number(digits)) ? Number(digits) : digits),
  /** A field that makes use of a form tells these from the stored integer. */
  otherBigint: (digits: string) => 1n - BigInt(digits),
  otherNumber: (digits: string) => -Number(digits),
  /** An issue names its field, unless that takes anything, or is inside a union or fallback. */
  junk: () => Symbol(),
  /** Notices a coercion, which a result with private fields would hide. */
  probe: (digits: string, onCoerced: () => void) => ({
    [Symbol.toPrimitive]: (): bigint => {
      onCoerced();
      return BigInt(digits);
    },
  }),
};
export type Form = keyof typeof FORMS;

/** The longer a text, the fewer validations it gets. */
const VALIDATIONS = { min: 32, max: 256, charactersMax: 8 * 2 ** 20 };

/** What the schema has made of the text. The sets hold the indexes of integers. */
export interface Reading<T> {
  readonly forms: readonly Form[];
  /** Null if the schema threw. */
  readonly result: StandardResult<T> | null;
  /** The result shows their digits in their place, or as often as the text does. */
  readonly kept: ReadonlySet<number>;
  /** The result has a bigint in their place. */
  readonly bigints: ReadonlySet<number>;
  /** An issue names their field. */
  readonly rejected: ReadonlySet<number>;
  /** The schema has converted their probe. */
  readonly coerced: ReadonlySet<number>;
}

type Sets = Record<"kept" | "bigints" | "rejected" | "coerced", Set<number>>;

export type Accepted<T> = Reading<T> & { readonly result: { readonly value: T } };

export function isAccepted<T>(reading: Reading<T>): reading is Accepted<T> {
  return reading.result !== null && !reading.result.issues;
}

export class Trials<T> {
  /** The digits of each integer. */
  readonly integers: string[] = [];
  /** The value, with its index as a bigint in the place of each integer. */
  readonly indexed: unknown;
  readonly #parse: (convert?: (digits: string) => unknown) => unknown;
  readonly #validate: Validate<T>;
  #stored: readonly number[] | null = null;
  #left: number;

  /** @throws what `parse` throws */
  constructor(text: string, parse: typeof parseJson, validate: Validate<T>) {
    this.#parse = (convert) => parse(text, convert);
    this.#validate = validate;
    this.#left = Math.max(VALIDATIONS.min, Math.min(VALIDATIONS.max, VALIDATIONS.charactersMax / text.length));
    this.indexed = this.#parse((digits) => BigInt(this.integers.push(digits) - 1));
  }

  /** @throws what the schema throws */
  validate(forms: readonly Form[], coerced = new Set<number>()): StandardResult<T> {
    let next = 0;
    const convert = (digits: string, at = next++): unknown => FORMS[forms[at] as Form](digits, () => coerced.add(at));
    return this.#validate(this.#parse(convert));
  }

  /** @throws QuorateError DECODE_FAILED after too many validations */
  read(forms: readonly Form[]): Reading<T> {
    if (this.#left-- <= 0) {
      const why = "the schema transforms too many integers beyond 2^53 to check each of them";
      throw new QuorateError("DECODE_FAILED", `${why}; convert them after reading`);
    }
    const sets: Sets = { kept: new Set(), bigints: new Set(), rejected: new Set(), coerced: new Set() };
    let result: StandardResult<T>;
    try {
      result = this.validate(forms, sets.coerced);
    } catch {
      return { forms, result: null, ...sets };
    }
    for (const { path } of result.issues ?? []) {
      const at: unknown = Array.isArray(path) ? path.reduce(fieldOf, this.indexed) : this.indexed;
      if (typeof at === "bigint") sets.rejected.add(Number(at));
    }
    if (!result.issues) this.#findInPlace(result.value, this.indexed, sets);
    if (!result.issues && sets.kept.size < forms.length) {
      this.#stored ??= this.#countStored();
      for (const [at, count] of countIn(result.value, this.integers).entries())
        if (count >= (this.#stored[at] as number)) sets.kept.add(at);
    }
    return { forms, result, ...sets };
  }

  #findInPlace(result: unknown, indexed: unknown, sets: Sets): void {
    if (typeof indexed === "object")
      for (const [name, field] of Object.entries(indexed ?? {})) this.#findInPlace(fieldOf(result, name), field, sets);
    if (typeof indexed !== "bigint" || typeof result === "object") return;
    if (countIn(result, [this.integers[Number(indexed)] as string])[0]) sets.kept.add(Number(indexed));
    if (typeof result === "bigint") sets.bigints.add(Number(indexed));
  }

  /** A number in a result may also come from a nearby integer that the schema has rounded. */
  #countStored(): number[] {
    const rounded = countIn(this.#parse(Number), this.integers);
    return countIn(this.#parse(), this.integers).map((count, at) => Math.max(count, rounded[at] as number));
  }

  /** Repeats the earlier reading, because a schema may add the time or a random id. */
  differs(earlier: Accepted<T>, later: Reading<T>): boolean {
    if (!isAccepted(later)) return true;
    if (!differsWhereStable(later.result.value, earlier.result.value, earlier.result.value)) return false;
    const again = this.read(earlier.forms);
    return !isAccepted(again) || differsWhereStable(later.result.value, earlier.result.value, again.result.value);
  }
}

/** A step of an issue's path may be an object with a `key`. */
function fieldOf(value: unknown, step: unknown): unknown {
  try {
    return Reflect.get(Object(value), Object(step).key ?? step);
  } catch {
    // A stored name can lead to an inherited getter, such as that of `constructor.caller`.
    return undefined;
  }
}

/** How often each integer occurs in `value`: as a bigint, as text, or as a number that fits it. */
function countIn(value: unknown, integers: readonly string[]): number[] {
  const counts = countLeaves(value);
  const countOf = (leaf: unknown): number => counts.get(leaf) ?? 0;
  return integers.map((digits) => countOf(digits) + (fitsNumber(digits) ? countOf(Number(digits)) : 0));
}

/** Compares `value` only with those parts of `a` that are the same in `b`. */
function differsWhereStable(...roots: [value: unknown, a: unknown, b: unknown]): boolean {
  const seen = new Map<unknown, unknown>();
  const pending = [roots];
  for (const [value, a, b] of pending) {
    const [inValue, inA, inB] = [fieldsOf(value), fieldsOf(a), fieldsOf(b)];
    if (!inA || !inB) {
      if (sameValue(a, b) && !sameValue(value, a)) return true;
    } else if (!inValue || Array.isArray(value) !== Array.isArray(a)) return true;
    else if (seen.get(a) !== value) {
      seen.set(a, value);
      for (const name of Object.keys({ ...inValue, ...inA }))
        pending.push([fieldOf(inValue, name), fieldOf(inA, name), fieldOf(inB, name)]);
    }
  }
  return false;
}
