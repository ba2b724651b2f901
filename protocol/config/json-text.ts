/** Describes errors in a JSON file for the user: syntax errors with their line, and settings with invalid values. */
import { type JSONVisitor, printParseErrorCode, visit } from "jsonc-parser";
import type { z } from "zod";
import type { Issue } from "../base/json-shape.ts";

const SHOWN_CHARACTERS = 40;
const SHOWN_KEYS = 10;
/** The parser is recursive. */
const DEPTH_MAX = 300;
const STRICT = { disallowComments: true };

export interface JsonFaults {
  /** For example `line 3: value expected at "]"`, or null for valid JSON. It never quotes what could be a secret. */
  readonly syntax: string | null;
  /** The first name that occurs twice in one object, or null. */
  readonly repeated: string | null;
  /** The offset of its second occurrence. */
  readonly repeatedAt: number;
}

export function jsonFaults(text: string): JsonFaults {
  const repeat = { repeated: null as string | null, repeatedAt: 0 };
  if (text.trim() === "") return { syntax: "it is empty", ...repeat };
  /** The names seen in each open object or array. */
  const open: (Set<string> | null)[] = [];
  const stop = (offset: number, why: string): never => {
    throw new SyntaxError(`line ${lineAt(text, offset)}: ${why}`);
  };
  const begin = (offset: number, names: Set<string> | null): void => {
    if (open.push(names) > DEPTH_MAX) stop(offset, `nested more than ${DEPTH_MAX} levels deep`);
  };
  const visitor: JSONVisitor = {
    onObjectBegin: (offset) => begin(offset, new Set()),
    onArrayBegin: (offset) => begin(offset, null),
    onObjectEnd: () => void open.pop(),
    onArrayEnd: () => void open.pop(),
    onObjectProperty(name, offset) {
      if (repeat.repeated === null && open.at(-1)?.has(name)) [repeat.repeated, repeat.repeatedAt] = [name, offset];
      open.at(-1)?.add(name);
    },
    onError(code, offset) {
      const why = printParseErrorCode(code).replace(/\B[A-Z]/g, " $&");
      const found = text[offset];
      const place = found === undefined ? " at the end of the text" : /[\w"]/.test(found) ? "" : ` at ${quoted(found)}`;
      const advice = why.endsWith("End Of String") ? "; was the file truncated or rewrapped?" : "";
      stop(offset, why.toLowerCase() + place + advice);
    },
  };
  try {
    visit(text, visitor, STRICT);
    return { syntax: null, ...repeat };
  } catch (error) {
    if (error instanceof SyntaxError) return { syntax: error.message, ...repeat };
    throw error;
  }
}

export function lineAt(text: string, offset: number): number {
  let line = 1;
  for (let at = text.indexOf("\n"); at >= 0 && at < offset; at = text.indexOf("\n", at + 1)) line++;
  return line;
}

/** Formats a value as JSON, escaping invisible and space-like characters. */
export function quoted(value: unknown): string {
  return visible(JSON.stringify(value) ?? String(value));
}

function visible(text: string): string {
  return text.replace(/(?! )[\p{Cc}\p{Cf}\p{Z}]/gu, (character) => {
    return `\\u${character.codePointAt(0)?.toString(16).padStart(4, "0")}`;
  });
}

/** Words an issue for the user. With zod, pass it as `schema.safeParse(value, { error: settingFault })`. */
export function settingFault(issue: z.core.$ZodRawIssue | Issue): string | undefined {
  const { code, input } = issue;
  if (code === "unrecognized_keys")
    return `there is no setting ${issue.keys.slice(0, SHOWN_KEYS).map(shown).join(" or ")}`;
  if (input === undefined) return "is missing";
  if (code === "invalid_value") return `must be ${listed(issue.values)}, not ${shown(input)}`;
  if (code === "invalid_type") return `must be of type ${issue.expected}, not ${shown(input)}`;
  return undefined;
}

function listed(values: readonly unknown[]): string {
  return values.map(quoted).join(" or ");
}

function shown(value: unknown): string {
  const text = visible((JSON.stringify(value) ?? String(value)).slice(0, SHOWN_CHARACTERS + 1));
  return text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}…` : text;
}
