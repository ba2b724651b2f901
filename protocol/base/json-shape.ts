/**
 * Checks the JSON that every client reads, such as the cluster file, because loading zod would delay each start. A
 * check stops at the first fault, and otherwise returns a copy with the fields in the order of their definition.
 * json-schemas.ts makes a shape a part of a zod schema.
 */

const SHOWN_KEYS = 10;
const SHOWN_CHARACTERS = 40;

/** In zod's terms, so that a fault is worded alike in all files. */
export type Issue =
  | { readonly code: "invalid_type"; readonly expected: string; readonly input: unknown }
  | { readonly code: "invalid_value"; readonly values: (string | number | boolean)[]; readonly input: unknown }
  | { readonly code: "unrecognized_keys"; readonly keys: string[]; readonly input: Record<string, unknown> }
  | { readonly code: "custom"; readonly message: string; readonly input: unknown };

export class Misfit {
  readonly issue: Issue;
  readonly path: readonly (string | number)[];

  constructor(issue: Issue, path: readonly (string | number)[] = []) {
    this.issue = issue;
    this.path = path;
  }

  within(place: string | number): Misfit {
    return new Misfit(this.issue, [place, ...this.path]);
  }

  /** One line, as `path: what is wrong`. The default wording quotes no value, since that could be a secret. */
  text(why: string = wordsFor(this.issue)): string {
    return this.path.length === 0 ? why : `${this.path.join(".")}: ${why}`;
  }
}

function wordsFor(issue: Issue): string {
  if (issue.code === "custom") return issue.message;
  if (issue.code === "invalid_type")
    return `Invalid input: expected ${issue.expected}, received ${typeOf(issue.input)}`;
  if (issue.code === "invalid_value") {
    const values = issue.values.map((value) => JSON.stringify(value));
    return `Invalid ${values.length > 1 ? "option: expected one of" : "input: expected"} ${values.join("|")}`;
  }
  const keys = issue.keys.slice(0, SHOWN_KEYS).map((key) => JSON.stringify(key.slice(0, SHOWN_CHARACTERS)));
  return `Unrecognized key${keys.length > 1 ? "s" : ""}: ${keys.join(", ")}`;
}

function typeOf(value: unknown): string {
  if (value === null || (typeof value === "number" && !Number.isFinite(value))) return String(value);
  return Array.isArray(value) ? "array" : typeof value;
}

export type Shape<T> = (input: unknown) => T | Misfit;
export type Infer<S> = S extends (input: unknown) => infer R ? Exclude<R, Misfit> : never;

export function misfit(input: unknown, message: string): Misfit {
  return new Misfit({ code: "custom", message, input });
}

function notOfType(input: unknown, expected: string): Misfit {
  return new Misfit({ code: "invalid_type", expected, input });
}

interface Bounds {
  readonly min?: number;
  readonly max?: number;
}

function outside(
  input: number | string | unknown[],
  { min = 0, max = Number.MAX_SAFE_INTEGER }: Bounds,
): Misfit | null {
  const size = typeof input === "number" ? input : lengthOf(input, max);
  if (size >= min && size <= max) return null;
  const [verdict, bound] = size < min ? ["Too small", `>=${min}`] : ["Too big", `<=${max}`];
  const unit = typeof input === "string" ? "characters" : "items";
  const wanted = typeof input === "number" ? `be ${bound}` : `have ${bound} ${unit}`;
  return misfit(input, `${verdict}: expected ${typeOf(input)} to ${wanted}`);
}

/** Text is measured in code points, but only until it is certain to exceed `max`. */
function lengthOf(input: string | unknown[], max: number): number {
  return typeof input === "string" ? [...input.slice(0, 2 * max + 1)].length : input.length;
}

export const boolean: Shape<boolean> = (input) => (typeof input === "boolean" ? input : notOfType(input, "boolean"));

/** Not negative, unless `min` is. */
export function integer(bounds: Bounds = {}): Shape<number> {
  return (input) => {
    if (typeof input !== "number" || !Number.isFinite(input)) return notOfType(input, "number");
    return Number.isInteger(input) ? (outside(input, bounds) ?? input) : notOfType(input, "int");
  };
}

export function string(length: Bounds = {}): Shape<string> {
  return (input) => (typeof input === "string" ? (outside(input, length) ?? input) : notOfType(input, "string"));
}

export function matching(pattern: RegExp, rule: string): Shape<string> {
  return (input) => {
    if (typeof input !== "string") return notOfType(input, "string");
    return pattern.test(input) ? input : misfit(input, rule);
  };
}

export function oneOf<const T extends string | number | boolean>(...values: T[]): Shape<T> {
  return (input) => values.find((value) => value === input) ?? new Misfit({ code: "invalid_value", values, input });
}

export function optional<T>(shape: Shape<T>): Shape<T | undefined> {
  return (input) => (input === undefined ? undefined : shape(input));
}

export function list<T>(item: Shape<T>, length: Bounds = {}): Shape<T[]> {
  return (input) => {
    if (!Array.isArray(input)) return notOfType(input, "array");
    const wrongLength = outside(input, length);
    if (wrongLength) return wrongLength;
    const items: T[] = [];
    for (const each of input) {
      const checked = item(each);
      if (checked instanceof Misfit) return checked.within(items.length);
      items.push(checked);
    }
    return items;
  };
}

type Fields = Readonly<Record<string, Shape<unknown>>>;
type Flat<T> = { [Name in keyof T]: T[Name] } & {};
type ObjectOf<F extends Fields> = Flat<
  { -readonly [Name in keyof F as undefined extends Infer<F[Name]> ? never : Name]: Infer<F[Name]> } & {
    -readonly [Name in keyof F as undefined extends Infer<F[Name]> ? Name : never]?: Infer<F[Name]>;
  }
>;

/** Refuses other fields. */
export function object<F extends Fields>(fields: F): Shape<ObjectOf<F>> {
  return (input) => {
    if (typeOf(input) !== "object") return notOfType(input, "object");
    const given = input as Record<string, unknown>;
    const copy: Record<string, unknown> = {};
    for (const [name, shape] of Object.entries(fields)) {
      const checked = shape(given[name]);
      if (checked instanceof Misfit) return checked.within(name);
      if (name in given) copy[name] = checked;
    }
    const keys = Object.keys(given).filter((name) => !Object.hasOwn(fields, name));
    return keys.length === 0 ? (copy as ObjectOf<F>) : new Misfit({ code: "unrecognized_keys", keys, input: given });
  };
}
