/**
 * Keeps the stored digits of the numbers that a rewrite does not change, such as 1.0 or 1e400. A *place* is a path
 * without its array indexes, so a number keeps its digits when its element moves.
 */
import { exceedsDouble, Json, parseJson } from "./json-numbers.ts";
import { isRecord } from "./kinds.ts";
import { sameValue } from "./same-value.ts";
import { countLeaves } from "./value-parts.ts";

/** The stored texts of the numbers at one place that read the same, and how many of them a rewrite has used. */
interface Sources {
  readonly number: number;
  readonly sources: string[];
  used: number;
}

/** By place and number, the element of the outermost list around each occurrence. */
type Holders = Map<string, unknown[]>;

/**
 * A copy of `value` with the digits of `stored`. `decode` reads `stored` as the program has got it.
 * @throws Error if it is unclear which digits a number should get
 */
export function withStoredDigits(value: unknown, stored: string, decode: (text: string) => unknown): unknown {
  if (JSON.stringify(JSON.parse(stored)) === stored) return value;
  const rewrite = new Rewrite(stored, decode);
  const restored = rewrite.restore(value, 0);
  if (rewrite.confuses(value))
    throw new Error("the rewrite changes a list whose numbers JavaScript cannot tell apart; update it as text");
  if (rewrite.rounds(restored))
    throw new Error("the rewrite moves a number with more digits than JavaScript can hold; update it as text");
  return restored;
}

class Rewrite {
  /** Places are numbered, because a whole path for each would cost quadratic time. */
  readonly #places = new Map<string, number>();
  /** By place and value, the numbers that read as numbers without a schema, and those that read as bigints. */
  readonly #numbers = new Map<string, Sources>();
  readonly #bigints = new Map<string, Sources>();
  /** By place and value, those that are written as decimals but read as whole numbers. */
  readonly #decimals = new Set<string>();
  readonly #decode: () => unknown;
  #decoded: Holders | undefined;

  constructor(stored: string, decode: (text: string) => unknown) {
    this.#decode = () => decode(stored);
    const raw = Json.parse(stored, (_, field, { source }) =>
      typeof field === "number" ? Json.rawJSON(source) : field,
    );
    this.#note(raw, 0);
  }

  restore(field: unknown, place: number | undefined): unknown {
    if (place === undefined) return field;
    if (typeof field === "bigint") {
      // A schema may have turned a decimal into a bigint.
      if (this.#decimals.has(`${place} ${field}`)) return this.restore(Number(field), place);
      // Not left to `stringifyJson`, because a program's `BigInt.prototype.toJSON` would turn it into text.
      return this.#bigints.has(`${place} ${Number(field)}`) ? Json.rawJSON(`${field}`) : field;
    }
    const same = typeof field === "number" && this.#sourcesOf(`${place} ${field}`);
    if (same) return Json.rawJSON(same.sources[same.used++ % same.sources.length] as string);
    if (Array.isArray(field))
      return field.map((inner) => this.restore(inner, this.#places.get(stepOf(field, place, ""))));
    if (!isRecord(field) || "toJSON" in (field as object) || Json.isRawJSON(field)) return field;
    const fields = Object.entries(field as object);
    if (fields.length === 0) return field;
    return Object.fromEntries(
      fields.map(([name, inner]) => [name, this.restore(inner, this.#places.get(stepOf(field, place, name)))]),
    );
  }

  /** Different stored numbers that read the same get their digits in order, so their elements must not change. */
  confuses(value: unknown): boolean {
    let written: Holders | undefined;
    const compared = new Map<unknown, unknown>();
    // One element may hold many such numbers, and is compared once.
    const isSame = (before: unknown, after: unknown): boolean => {
      const wasCompared = compared.get(before) === after;
      compared.set(before, after);
      return wasCompared || sameValue(before, after);
    };
    return [...this.#numbers, ...this.#bigints].some(([key, { sources, used }]) => {
      if (used > sources.length && this.#numbers.has(key) && this.#bigints.has(key)) return true;
      if (used === 0 || new Set(sources).size === 1 || !sources.some(exceedsDouble)) return false;
      written ??= this.#holdersIn(value);
      const [before = [], after = []] = [this.#read().get(key), written.get(key)];
      return (
        used !== sources.length ||
        before.length !== after.length ||
        before.some((holder, at) => !isSame(holder, after[at]))
      );
    });
  }

  /** Whether a long number has left its place, and its nearest number is written where it has no stored digits. */
  rounds(restored: unknown): boolean {
    const gone = [...this.#numbers.values()].filter(
      ({ sources, used }) => used < sources.length && sources.some(exceedsDouble),
    );
    const fresh = gone.length > 0 && countLeaves(restored);
    return fresh && gone.some(({ number }) => fresh.has(number));
  }

  #note(field: unknown, place: number): void {
    if (Json.isRawJSON(field)) {
      const [source, number] = [field.rawJSON, Number(field.rawJSON)];
      const kind = typeof parseJson(source) === "bigint" ? this.#bigints : this.#numbers;
      kind.getOrInsert(`${place} ${number}`, { number, sources: [], used: 0 }).sources.push(source);
      if (/[.e]/i.test(source) && Number.isInteger(number)) this.#decimals.add(`${place} ${BigInt(number)}`);
    } else if (typeof field === "object" && field !== null) {
      for (const [name, inner] of Object.entries(field))
        this.#note(inner, this.#places.getOrInsert(stepOf(field, place, name), this.#places.size + 1));
    }
  }

  #sourcesOf(key: string): Sources | undefined {
    const ofBigint = this.#bigints.get(key);
    // A schema may have turned the bigint into this number. If not, the program has written a new integer.
    return this.#numbers.get(key) ?? (ofBigint && this.#read().has(key) ? ofBigint : undefined);
  }

  #read(): Holders {
    this.#decoded ??= this.#holdersIn(this.#decode());
    return this.#decoded;
  }

  #holdersIn(value: unknown): Holders {
    const holders: Holders = new Map();
    const visit = (field: unknown, place: number | undefined, holder?: unknown): void => {
      if (place === undefined) return;
      if (typeof field === "number") holders.getOrInsert(`${place} ${field}`, []).push(holder);
      else if (typeof field === "object" && field !== null)
        for (const [name, inner] of Object.entries(field))
          visit(inner, this.#places.get(stepOf(field, place, name)), holder ?? (Array.isArray(field) ? inner : null));
    };
    visit(value, 0);
    return holders;
  }
}

function stepOf(parent: unknown, place: number, name: string): string {
  return Array.isArray(parent) ? `${place}` : `${place} ${name}`;
}
