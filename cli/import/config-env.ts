/**
 * Reads and writes `.env` files. Node.js decodes each value, but would silently skip a malformed line and keep only the
 * last of two assignments, so it gets one checked assignment at a time. Only `${NAME}` of an earlier line is
 * expanded, so a file means the same in every environment.
 */
import { parseEnv } from "node:util";
import type { Setting } from "../../protocol/config/deployed-settings.ts";
import { quoted } from "../../protocol/config/json-text.ts";
import { LineError } from "../input/jsonl.ts";
import { CONFIG_BYTES_MAX, TOO_LARGE } from "./config-formats.ts";

const NAME = /^[\w.-]+$/;
const QUOTE_IT = "write the exact text in single quotes";
/** Whatever a shell expands after a dollar sign. Only `${NAME}` has the group. */
const REFERENCE = /\$(?:\{([\w.-]+)\}|[\w{([$@*#?!-])/g;

/** @throws LineError */
export function* parseEnvSettings(text: string): Generator<Setting> {
  const variables = new Variables();
  let line = 1;
  // A statement is a line, or several if its value is quoted.
  const statements = text.matchAll(/(?:([^\n#=]*)=(?:[ \t]*("[^"]*"|'[^']*'))?)?([^\n]*)\n?/g);
  for (const [statement, left, inQuotes, rest = ""] of statements) {
    if (!isComment(statement)) {
      const name = left?.trim().replace(/^export\s+/, "") ?? "";
      if (!NAME.test(name))
        throw new LineError(`line ${line}: expected NAME=VALUE, with only letters, digits, _, . and - in NAME`);
      const fault =
        inQuotes === undefined ? findBareFault(rest, name !== left?.trim()) : findQuotedFault(inQuotes, rest);
      const refuse = (why: string): never => {
        throw new LineError(`line ${line}: the value of ${name} ${why}`);
      };
      if (fault !== null) refuse(fault);
      const written = inQuotes ?? rest.replace(/#.*/s, "").trim();
      const decoded = (parseEnv(`value=${written}\n`) as { value?: string }).value ?? "";
      const value = written.startsWith("'") ? decoded : variables.expand(decoded, refuse);
      variables.define([name, value]);
      yield [name, value];
    }
    line += statement.split("\n").length - 1;
  }
}

class Variables {
  readonly #values = new Map<string, string>();
  /** Each line can double the length, so it is counted before the text is built. */
  #insertedLength = 0;

  define([name, value]: Setting): void {
    this.#values.set(name, value);
  }

  /** Inserted text is not expanded again. No error quotes a reference, which may be part of a password. */
  expand(text: string, refuse: (why: string) => never): string {
    return text.replace(REFERENCE, (_, name: string | undefined) => {
      if (name === undefined)
        return refuse(`has a $ on which programs disagree; write \${NAME} for an earlier line, or ${QUOTE_IT}`);
      const value = this.#values.get(name);
      if (value === undefined) return refuse(`uses a variable that no earlier line sets; set it there, or ${QUOTE_IT}`);
      this.#insertedLength += value.length;
      if (this.#insertedLength > CONFIG_BYTES_MAX) throw new LineError(`with its expanded variables, ${TOO_LARGE}`);
      return value;
    });
  }
}

function isComment(text: string): boolean {
  return /^\s*(#|$)/.test(text);
}

function findBareFault(value: string, isExported: boolean): string | null {
  if (/^\s*["']/.test(value)) return "has no closing quote";
  if (/^\s*`/.test(value)) return `begins with a backtick, on which programs disagree; ${QUOTE_IT}`;
  // Node.js and dotenv would cut `pass#word` short; shells and Compose keep it.
  if (/^([^#]*[^#\s])?#/.test(value))
    return "has a # that may begin a comment; put the value in quotes, or a space before the comment";
  if (/^[^#]*\\\r?$/.test(value)) return `ends in a backslash, by which a shell continues the line; ${QUOTE_IT}`;
  const [text = ""] = value.split("#", 1);
  // A shell would not expand these, and python-dotenv would.
  if (text.includes("\\${") || text.split("'").some((part, at) => at % 2 === 1 && part.includes("${")))
    return `has \${ after a backslash or a quote, on which programs disagree; use double quotes, or ${QUOTE_IT}`;
  if (isExported && /^[^#]*\s[A-Za-z_]\w*=/.test(value))
    return `is followed by another assignment; give each its own line, or ${QUOTE_IT}`;
  return null;
}

function findQuotedFault(value: string, rest: string): string | null {
  if (value.startsWith('"') && /\\[^n]/.test(value))
    return `has an escape other than \\n, on which programs disagree; ${QUOTE_IT}`;
  return isComment(rest) ? null : "continues after its closing quote; enclose it in another kind of quotes";
}

/** Docker and kubectl keep quotes, so only a value that needs them gets them. zsh expands `=` where a path begins. */
const BARE_VALUE = /^(?!=)(?!.*:=)[\p{L}\p{M}\p{N}_.,:/@%+=?*^!-]*$/u;

/** Quotes the value so that a shell reads the same text, and runs nothing in it. @throws LineError */
export function formatEnvLine([name, value]: Setting, quotes: boolean): string {
  if (!NAME.test(name))
    throw new LineError(`${quoted(name)} is not a valid name in a .env file; use a longer --prefix, or --format json`);
  if (!quotes || BARE_VALUE.test(value)) return `${name}=${value}\n`;
  if (!value.includes("'")) return `${name}='${value}'\n`;
  if (!/["\\$`]/.test(value)) return `${name}="${value}"\n`;
  throw new LineError(`the value of ${name} cannot be quoted in a .env file; use --format json`);
}
