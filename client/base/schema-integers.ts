/**
 * Gives a schema each integer beyond 2^53 as a bigint or as a number, whichever its field needs (decision 132). A
 * Standard Schema can only be tried. So a reading is returned only if, for each integer, the result shows its digits,
 * or the schema's issues name its form, or the other form makes no difference, or it has been tried alone.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { isAmbiguous, type parseJson } from "./json-numbers.ts";
import { sameValue } from "./same-value.ts";

export type StandardResult<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string; readonly path?: unknown }[] };

const FORMS = {
  bigint: BigInt,
  number: Number,
  /** Only a field without a fallback rejects it. */
  junk: Symbol,
  /** A field that coerces its input does not tell it from the number. */
  nearest: (digits: string) => BigInt(Number.isFinite(Number(digits)) ? Number(digits) : digits),
  /** A field that makes use of the bigint tells it from this one. */
  other: (digits: string) => 1n - BigInt(digits),
};
type Form = keyof typeof FORMS;

const VALIDATIONS_MAX = 200;
/** Under one fallback, a right and a wrong change can hide each other. So this many are not tried together. */
const TRIED_ALONE_MAX = 4;

/** What the schema has made of the text. The sets hold the indexes of integers. */
interface Reading<T> {
  readonly forms: readonly Form[];
  /** Null if the schema threw. */
  readonly result: StandardResult<T> | null;
  readonly kept: ReadonlySet<number>;
  readonly rejected: ReadonlySet<number>;
}

type Accepted<T> = Reading<T> & { readonly result: { readonly value: T } };
type Validate<T> = (value: unknown) => StandardResult<T>;

/** @throws what `parse` or `validate` throws; QuorateError DECODE_FAILED if an integer could be rounded or replaced */
export function validateJson<T>(text: string, parse: typeof parseJson, validate: Validate<T>): StandardResult<T> {
  const integers: string[] = [];
  const indexed = parse(text, (digits) => BigInt(integers.push(digits) - 1));
  if (integers.length === 0) return validate(indexed);
  const parseAs = (forms: readonly Form[], next = 0): unknown =>
    parse(text, (digits) => FORMS[forms[next++] as Form](digits));
  const trials = new Trials(integers, indexed, (forms) => validate(parseAs(forms)));

  const plain = trials.read(integers.map((digits) => (isAmbiguous(digits) ? "number" : "bigint")));
  if (isAccepted(plain) && plain.kept.size === integers.length) return plain.result;
  const allAs = (form: Form): Reading<T> => trials.read(integers.map(() => form));
  const [exact, nearest, junk] = [allAs("bigint"), allAs("nearest"), allAs("junk")];
  const known = integers.map((digits, at): Form | null => {
    if (plain.kept.has(at)) return plain.forms[at] as Form;
    if (exact.rejected.has(at) && nearest.rejected.has(at) && fitsNumber(digits)) return "number";
    return exact.kept.has(at) || junk.rejected.has(at) ? "bigint" : null;
  });
  const forms = integers.map((digits, at) => known[at] ?? (fitsNumber(digits) ? "number" : "bigint"));
  const first = [trials.read(forms), plain].find(isAccepted);
  if (first === undefined) return validate(parseAs(forms));
  const unknown = [...integers.keys()].filter((at) => known[at] !== first.forms[at]);
  // A change can lift a fallback that has hidden the other integers.
  for (let best = first; ;) {
    const next = trials.settle(best, unknown);
    if (next === best) return best.result;
    best = next;
  }
}

/** The validations of one text. */
class Trials<T> {
  readonly #integers: readonly string[];
  /** The value, with its index in the place of each integer. */
  readonly #indexed: unknown;
  readonly #validate: (forms: readonly Form[]) => StandardResult<T>;
  #left = VALIDATIONS_MAX;

  constructor(integers: readonly string[], indexed: unknown, validate: (forms: readonly Form[]) => StandardResult<T>) {
    this.#integers = integers;
    this.#indexed = indexed;
    this.#validate = validate;
  }

  read(forms: readonly Form[]): Reading<T> {
    if (this.#left-- === 0) {
      const why = "the schema converts too many integers beyond 2^53 inside a union or fallback to check them all";
      throw new QuorateError("DECODE_FAILED", `${why}; convert them after reading`);
    }
    const [kept, rejected] = [new Set<number>(), new Set<number>()];
    try {
      const result = this.#validate(forms);
      if (!result.issues) this.#findKept(result.value, this.#indexed, kept);
      for (const { path } of result.issues ?? []) {
        const at = Array.isArray(path) ? path.reduce(fieldOf, this.#indexed) : this.#indexed;
        if (typeof at === "bigint") rejected.add(Number(at));
      }
      return { forms, result, kept, rejected };
    } catch {
      return { forms, result: null, kept: new Set(), rejected };
    }
  }

  /** Gives each of these integers the form that its field needs. Returns `best` itself if they all have it. */
  settle(best: Accepted<T>, integers: readonly number[]): Accepted<T> {
    const open = integers.filter((at) => !best.kept.has(at));
    if (open.length <= TRIED_ALONE_MAX) return open.reduce((now, at) => this.#settleAlone(now, at), best);
    if (!this.#differs(best, this.#flip(best, open))) return best;
    const half = open.length >> 1;
    return this.settle(this.settle(best, open.slice(0, half)), open.slice(half));
  }

  #settleAlone(best: Accepted<T>, at: number): Accepted<T> {
    if (best.kept.has(at)) return best;
    const flipped = this.#flip(best, [at]);
    const [exact, rounded] = best.forms[at] === "bigint" ? [best, flipped] : [flipped, best];
    if (!isAccepted(rounded) || !this.#differs(best, flipped)) return best;
    const digits = this.#integers[at] as string;
    const given = (form: Form): Reading<T> => this.read(best.forms.with(at, form));
    const coerces = !this.#differs(rounded, given("nearest"));
    if (isAccepted(exact) && (coerces || this.#differs(exact, given("other")))) return exact;
    if (!coerces && fitsNumber(digits)) return rounded;
    const why = `the schema takes ${digits} only as a number, which would round it`;
    throw new QuorateError("DECODE_FAILED", coerces ? why : `${why}; declare that field as a bigint`);
  }

  #flip({ forms }: Reading<T>, integers: readonly number[]): Reading<T> {
    const flipped = [...forms];
    for (const at of integers) flipped[at] = forms[at] === "bigint" ? "number" : "bigint";
    return this.read(flipped);
  }

  /** Repeats the earlier reading, because a schema may add the time or a random id. */
  #differs(earlier: Accepted<T>, later: Reading<T>): boolean {
    if (!isAccepted(later)) return true;
    if (sameValue(earlier.result.value, later.result.value)) return false;
    const again = this.read(earlier.forms);
    return !isAccepted(again) || differsWhereStable(later.result.value, earlier.result.value, again.result.value);
  }

  /** A transform may have put the integer in the place of its parent. */
  #findKept(result: unknown, indexed: unknown, kept: Set<number>): void {
    if (typeof indexed === "bigint" && shows(result, this.#integers[Number(indexed)] as string))
      kept.add(Number(indexed));
    if (typeof indexed !== "object" || indexed === null) return;
    for (const [name, field] of Object.entries(indexed))
      this.#findKept(Object.hasOwn(Object(result), name) ? fieldOf(result, name) : result, field, kept);
  }
}

function isAccepted<T>(reading: Reading<T>): reading is Accepted<T> {
  return reading.result !== null && !reading.result.issues;
}

/** A step of an issue's path may be an object with a `key`. */
function fieldOf(value: unknown, step: unknown): unknown {
  return Reflect.get(Object(value), Object(step).key ?? step);
}

/** Compares `value` only with those parts of `a` that are the same in `b`. */
function differsWhereStable(value: unknown, a: unknown, b: unknown): boolean {
  if (sameValue(a, b)) return !sameValue(value, a);
  if (typeof a !== "object" || a === null) return false;
  return [...new Set([...Object.keys(a), ...Object.keys(Object(value))])].some((name) =>
    differsWhereStable(fieldOf(value, name), fieldOf(a, name), fieldOf(b, name)),
  );
}

/** Whether a number holds this integer exactly, or prints it with the same significant digits. */
function fitsNumber(digits: string): boolean {
  const number = Number(digits);
  if (!Number.isFinite(number)) return false;
  return `${BigInt(number)}` === digits || number.toExponential().replace(/\.|e.*/g, "") === digits.replace(/0+$/, "");
}

function shows(value: unknown, digits: string): boolean {
  return typeof value === "bigint" ? `${value}` === digits : value === digits || value === Number(digits);
}
