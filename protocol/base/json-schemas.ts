/** What the zod schemas of JSON files share. Nothing that `kv get` or the SDK loads at its start may import this. */
import * as z from "zod/mini";
import en from "zod/v4/locales/en.js";
import { Misfit, type Shape } from "./json-shape.ts";

// zod/mini has no messages of its own.
z.config(en());

/** Accepts what `shape` accepts. It does not copy, so it is for single values. */
export function schemaOf<T extends string | number | boolean | undefined>(shape: Shape<T>): z.ZodMiniType<T, T> {
  return z.custom<T>().check(({ value, issues }) => {
    const checked = shape(value);
    if (checked instanceof Misfit) issues.push({ ...checked.issue });
  });
}

/** Like `z.array`, but stops at the first invalid item instead of collecting an issue for each. */
export function longList<T extends z.core.$ZodType>(item: T): z.ZodMiniType<z.output<T>[]> {
  const isValid = (list: unknown): boolean =>
    Array.isArray(list) && list.every((each) => z.safeParse(item, each).success);
  return z.pipe(z.custom<z.input<T>[]>(isValid, "must be a list of valid items"), z.array(item));
}

/** The first issue on one line, as `path: what is wrong`. */
export function firstIssue(error: z.core.$ZodError): string {
  const issue = error.issues[0];
  if (!issue) return "invalid";
  const path = issue.path.map(String).join(".");
  return path === "" ? issue.message : `${path}: ${issue.message}`;
}
