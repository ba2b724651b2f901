/** Describes errors in a JSON file for the user: syntax errors with their line, and settings with invalid values. */
import type { z } from "zod";

const SHOWN_CHARACTERS = 40;
const SHOWN_KEYS = 10;
const WORD = /[\w.+-]+/y;
const QUOTED_IN_LINE = /"[^"\n]*"/y;
const SPACE = /[ \t\n\r]*/y;
const EXPECTED = {
  value: "expected a value",
  name: 'expected a name in "…"',
  colon: "expected a colon",
  comma: "expected a comma or a closing bracket",
  end: "expected the end of the text",
} as const;

export interface JsonFaults {
  /**
   * For example `line 3: expected a value, not "/"`, or null for valid JSON. It never quotes what could be a
   * secret.
   */
  readonly syntax: string | null;
  /** The first name that occurs twice in one object, or null. */
  readonly repeated: string | null;
}

export function jsonFaults(text: string): JsonFaults {
  /** The stack of open containers: the names seen in each object, or null for an array. */
  const open: (Set<string> | null)[] = [];
  let repeated: string | null = null;
  let expected: keyof typeof EXPECTED = "value";
  let isFirst = false;
  for (let at = after(SPACE, text, 0); at < text.length; at = after(SPACE, text, at)) {
    const names = open.at(-1);
    const character = text[at] ?? "";
    const closes = character === (names ? "}" : names === null ? "]" : "") && (expected === "comma" || isFirst);
    isFirst = false;
    if (closes) {
      open.pop();
      expected = open.length > 0 ? "comma" : "end";
      at++;
    } else if (expected === "value" && (character === "{" || character === "[")) {
      open.push(character === "{" ? new Set() : null);
      expected = character === "{" ? "name" : "value";
      isFirst = true;
      at++;
    } else if (character === (expected === "comma" ? "," : expected === "colon" ? ":" : "")) {
      expected = expected === "comma" && names ? "name" : "value";
      at++;
    } else {
      const end = expected === "value" || expected === "name" ? scalarEnd(text, at, expected) : null;
      if (end === null) return { syntax: fault(text, at, expected), repeated };
      if (expected === "name" && names) {
        const name = JSON.parse(text.slice(at, end)) as string;
        if (names.has(name)) repeated ??= name;
        names.add(name);
      }
      expected = expected === "name" ? "colon" : open.length > 0 ? "comma" : "end";
      at = end;
    }
  }
  return { syntax: expected === "end" ? null : fault(text, text.length, expected), repeated };
}

function fault(text: string, at: number, expected: keyof typeof EXPECTED): string {
  if (text.trim() === "") return "it is empty";
  let line = 1;
  for (let before = 0; before < at; before++) if (text[before] === "\n") line++;
  const found = text[at];
  if (found === '"' && after(QUOTED_IN_LINE, text, at) === at) {
    return `line ${line}: unterminated string; was the file truncated or rewrapped?`;
  }
  const not = found === undefined ? ", but the text ends" : /[\w"]/.test(found) ? "" : `, not ${quoted(found)}`;
  return `line ${line}: ${EXPECTED[expected]}${not}`;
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

function after(pattern: RegExp, text: string, at: number): number {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : at;
}

/** The end of the string, number or word at `at`, or null if there is none. */
function scalarEnd(text: string, at: number, expected: "value" | "name"): number | null {
  const end = text[at] === '"' ? stringEnd(text, at) : expected === "value" ? after(WORD, text, at) : at;
  if (end === null || end === at) return null;
  try {
    JSON.parse(text.slice(at, end));
    return end;
  } catch {
    return null;
  }
}

function stringEnd(text: string, start: number): number | null {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let escapes = at;
    while (text[escapes - 1] === "\\") escapes--;
    if ((at - escapes) % 2 === 0) return at + 1;
  }
  return null;
}

/** Formats a zod issue for the user. Pass it as `schema.safeParse(value, { error: settingFault })`. */
export function settingFault(issue: z.core.$ZodRawIssue): string | undefined {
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
