/**
 * Gives a schema each integer beyond 2^53 as a bigint or as a number, whichever its field wants. A Standard Schema can
 * only be tried. That it accepts a bigint says too little: `z.number().catch(0)` accepts one, and replaces it.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { isAmbiguous, type parseJson } from "./json-numbers.ts";
import { sameValue } from "./same-value.ts";

/** A field that gives the same result for junk and for another bigint makes no use of a bigint. */
const FORMS = { bigint: BigInt, number: Number, junk: Symbol, other: (digits: string) => 1n - BigInt(digits) };
type Form = keyof typeof FORMS;

/** Each group costs a few validations, so further names share the groups. */
const GROUPS_MAX = 8;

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
  const attempt = (forms: readonly Form[]): Reading<T> | null => {
    let next = 0;
    try {
      const result = validate(parse(text, (digits) => FORMS[forms[next++] as Form](digits)));
      const found = placesIn(result, stored, []);
      return { forms, result, found, kept: integers.map((digits, at) => shows(found[at], digits)) };
    } catch {
      return null;
    }
  };
  const readings = new Map<string, Reading<T> | null>();
  const read = (forms: readonly Form[]): Reading<T> | null =>
    readings.getOrInsertComputed(forms.map((form) => form[0]).join(""), () => attempt(forms));
  const ambiguous = integers.map(isAmbiguous);
  const fitting = integers.map(fitsNumber);
  const first =
    read(integers.map(() => "bigint")) ??
    read(ambiguous.map((is) => (is ? "number" : "bigint"))) ??
    read(fitting.map((is) => (is ? "number" : "bigint")));
  if (first === null) return validate(parse(text));
  let best = first;

  /** Each chosen integer that is not kept yet becomes a bigint if its field makes use of one, and else a number. */
  const settle = (isChosen: (at: number) => boolean): void => {
    const { forms, kept } = best;
    const isOpen = (at: number): boolean => !kept[at] && isChosen(at);
    if (!integers.some((_, at) => isOpen(at))) return;
    const vary = (form: (at: number) => Form): Reading<T> | null =>
      read(forms.map((old, at) => (isOpen(at) ? form(at) : old)));
    const keepsRest = (other: Reading<T> | null): other is Reading<T> =>
      other !== null && kept.every((was, at) => !was || other.kept[at]);
    const exact = vary(() => "bigint");
    const rounded = keepsRest(exact) ? vary(() => "number") : null;
    if (exact === null || rounded === null) return;
    const junk = vary(() => "junk");
    const [likeJunk, likeOther] = [sameIn(exact, junk), sameIn(exact, junk && vary(() => "other"))];
    const ignoresNumber = sameIn(rounded, junk);
    const wantsNumber = (at: number): boolean => {
      if (exact.kept[at]) return false;
      const ignoresBigint = likeJunk(at) && likeOther(at);
      return fitting[at] ? ignoresBigint || rounded.kept[at] === true : ignoresBigint && !ignoresNumber(at);
    };
    const replaced = integers.find((_, at) => isOpen(at) && !fitting[at] && wantsNumber(at));
    if (replaced !== undefined) {
      const why = `the schema takes ${replaced} only as a number, which would round it`;
      throw new QuorateError("DECODE_FAILED", `${why}; declare that field as a bigint`);
    }
    const next = vary((at) => (wantsNumber(at) ? "number" : "bigint"));
    if (keepsRest(next)) best = next;
  };

  // Together, because a fallback may cover several fields. Then by name, because one field's error hides all others.
  const groups = groupsIn(stored, "", new Map(), []);
  for (const isOfSize of [ambiguous, fitting, fitting.map((is) => !is)]) {
    settle((at) => isOfSize[at] === true);
    for (const group of new Set(groups)) settle((at) => isOfSize[at] === true && groups[at] === group);
    // `z.coerce.bigint()` takes a number too, and may be in a tuple or a group with a field that takes no bigint.
    const { found } = best;
    settle((at) => isOfSize[at] === true && typeof found[at] === "bigint");
  }
  return best.result;
}

/** Whether a number holds this integer exactly, or prints it with the same significant digits. */
function fitsNumber(digits: string): boolean {
  const number = Number(digits);
  if (!Number.isFinite(number)) return false;
  return `${BigInt(number)}` === digits || number.toExponential().replace(/\.|e.*/g, "") === digits.replace(/0+$/, "");
}

/** Appends a group for each integer, by the name of its field. */
function groupsIn(stored: unknown, name: string, names: Map<string, number>, groups: number[]): number[] {
  if (typeof stored === "bigint") groups.push(names.getOrInsert(name, names.size) % GROUPS_MAX);
  if (typeof stored !== "object" || stored === null) return groups;
  for (const [inner, field] of Object.entries(stored))
    groupsIn(field, Array.isArray(stored) ? name : inner, names, groups);
  return groups;
}

/** Whether another reading has the same in an integer's place. */
function sameIn<T>({ found }: Reading<T>, other: Reading<T> | null): (at: number) => boolean {
  // Many integers may share one large object, if the schema drops their fields.
  const compared = new Map<unknown, Map<unknown, boolean>>();
  return (at) =>
    other !== null &&
    compared
      .getOrInsert(found[at], new Map())
      .getOrInsertComputed(other.found[at], (same) => sameValue(found[at], same));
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
