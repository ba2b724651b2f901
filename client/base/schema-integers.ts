/**
 * Gives a schema each integer beyond 2^53 as a bigint or as a number, whichever its field needs (decision 132). A
 * reading is returned only if, for each integer, the result shows its digits, or the schema's issues name its form, or
 * the other form makes no difference, or it has been tried alone.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { fitsNumber, isAmbiguous, type parseJson } from "./json-numbers.ts";
import {
  type Accepted,
  type Form,
  isAccepted,
  type Reading,
  type StandardResult,
  Trials,
  type Validate,
} from "./schema-trials.ts";

/** Under one fallback, a right and a wrong change can hide each other. So this many are not tried together. */
const TRIED_ALONE_MAX = 4;

/** @throws what `parse` or `validate` throws; QuorateError DECODE_FAILED if an integer could be rounded or replaced */
export function validateJson<T>(text: string, parse: typeof parseJson, validate: Validate<T>): StandardResult<T> {
  const trials = new Trials(text, parse, validate);
  const { integers } = trials;
  if (integers.length === 0) return validate(trials.indexed);
  const plain = trials.read(integers.map((digits) => (isAmbiguous(digits) ? "number" : "bigint")));
  if (isAccepted(plain) && plain.kept.size === integers.length) return plain.result;

  const allAs = (form: Form): Reading<T> => trials.read(integers.map(() => form));
  const [exact, nearest, junk, probed] = [allAs("bigint"), allAs("nearest"), allAs("junk"), allAs("probe")];
  const known = integers.map((digits, at): Form | null => {
    if (plain.kept.has(at)) return plain.forms[at] as Form;
    if (exact.rejected.has(at) && nearest.rejected.has(at) && fitsNumber(digits)) return "number";
    return junk.rejected.has(at) ? "bigint" : null;
  });
  const likely = known.map((form, at) => form ?? (probed.coerced.has(at) ? "bigint" : null));
  const { forms: tried, kept } = trials.read(plain.forms.map((form, at) => likely[at] ?? form));
  // The rest starts as a number where that fits, because fewer fields reject numbers than bigints.
  const forms = tried.map((form, at) =>
    likely[at] || kept.has(at) || !fitsNumber(integers[at] as string) ? form : "number",
  );
  const first = [trials.read(forms), plain].find(isAccepted);
  if (first === undefined) return trials.validate(forms);
  const open = [...integers.keys()].filter((at) => known[at] !== first.forms[at]);
  return new Search(trials, first, open).run();
}

/** Finds the form of each integer that a union, a fallback or a transform hides. */
class Search<T> {
  readonly #trials: Trials<T>;
  readonly #unsettled: Set<number>;
  #best: Accepted<T>;

  constructor(trials: Trials<T>, first: Accepted<T>, open: readonly number[]) {
    this.#trials = trials;
    this.#best = first;
    this.#unsettled = new Set(open);
  }

  run(): StandardResult<T> {
    // A change can lift a fallback that has hidden the other integers.
    for (let before: Accepted<T> | null = null; before !== this.#best;) {
      before = this.#best;
      this.#settle(this.#open());
      if (before === this.#best) this.#best = this.#together("number") ?? before;
    }
    const { integers } = this.#trials;
    this.#preferNumbers(
      [...integers.keys()].filter((at) => this.#best.forms[at] === "bigint" && isAmbiguous(integers[at] as string)),
    );
    if (this.#together("bigint") === null) return this.#best.result;
    const why = "the schema takes several integers beyond 2^53 only as numbers, which would round them";
    throw new QuorateError("DECODE_FAILED", `${why}; declare those fields as bigints`);
  }

  /** A field may let a bigint through with its digits, but compute with a number, as after a test of `typeof`. */
  #preferNumbers(group: readonly number[]): void {
    if (group.length === 0) return;
    const numbers = this.#flip(group);
    const rest = group.filter((at) => !numbers.rejected.has(at) && !numbers.bigints.has(at));
    const tells = (form: Form): boolean =>
      isAccepted(numbers) && this.#trials.differs(numbers, this.#flip(group, form));
    if (rest.length < group.length) this.#preferNumbers(rest);
    else if (tells("nearest") && tells("bigint") && tells("otherNumber")) for (const at of group) this.#settleAlone(at);
  }

  /** Flips all open integers of one form, because a fallback may need several changes. Null if that does not help. */
  #together(form: Form): Accepted<T> | null {
    const group = this.#open().filter((at) => this.#best.forms[at] === form);
    const flipped = group.length > 0 && this.#flip(group);
    return flipped && isAccepted(flipped) && this.#trials.differs(this.#best, flipped) ? flipped : null;
  }

  #open(among: Iterable<number> = this.#unsettled): number[] {
    return [...among].filter((at) => !this.#best.kept.has(at));
  }

  #settle(integers: readonly number[]): void {
    const open = this.#open(integers);
    if (open.length <= TRIED_ALONE_MAX) for (const at of open) this.#settleAlone(at);
    else if (this.#trials.differs(this.#best, this.#flip(open))) {
      this.#settle(open.slice(0, open.length >> 1));
      this.#settle(open.slice(open.length >> 1));
    }
  }

  #settleAlone(at: number): void {
    const [best, flipped] = [this.#best, this.#flip([at])];
    if (!this.#trials.differs(best, flipped)) return;
    this.#unsettled.delete(at);
    const [exact, rounded] = best.forms[at] === "bigint" ? [best, flipped] : [flipped, best];
    if (!isAccepted(rounded)) return;
    const digits = this.#trials.integers[at] as string;
    const tells = (reading: Accepted<T>, form: Form): boolean => this.#trials.differs(reading, this.#flip([at], form));
    const coerces = !tells(rounded, "nearest");
    const mayBeNumber = !coerces && fitsNumber(digits);
    // A field that can use both forms gets the one that it would get without a schema.
    if (mayBeNumber && isAmbiguous(digits) && tells(rounded, "otherNumber")) this.#best = rounded;
    else if (isAccepted(exact) && (coerces || tells(exact, "otherBigint"))) this.#best = exact;
    else if (mayBeNumber) this.#best = rounded;
    else {
      const why = `the schema takes ${digits} only as a number, which would round it`;
      throw new QuorateError("DECODE_FAILED", coerces ? why : `${why}; declare that field as a bigint`);
    }
  }

  #flip(integers: readonly number[], to?: Form): Reading<T> {
    const forms = [...this.#best.forms];
    for (const at of integers) forms[at] = to ?? (forms[at] === "bigint" ? "number" : "bigint");
    return this.#trials.read(forms);
  }
}
