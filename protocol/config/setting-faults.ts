/** Explains to a user what is wrong with a setting in a file: which value it has, and which values are allowed. */
import type { z } from "zod";
import { quoted } from "./json-text.ts";

const SHOWN_CHARACTERS = 40;

/** Returns the error text for a setting. Use it as `schema.safeParse(value, { error: settingFault })`. */
export function settingFault(issue: z.core.$ZodRawIssue): string | undefined {
  const { code, input } = issue;
  if (code === "unrecognized_keys") return `there is no setting ${listed(issue.keys)}`;
  if (input === undefined) return "is missing";
  if (code === "invalid_value") return `must be ${listed(issue.values)}, not ${shown(input)}`;
  if (code === "invalid_type") return `must be of type ${issue.expected}, not ${shown(input)}`;
  return undefined;
}

function listed(values: readonly unknown[]): string {
  return values.map(quoted).join(" or ");
}

function shown(value: unknown): string {
  const text = quoted(value);
  return text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}…` : text;
}
