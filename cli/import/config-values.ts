/** The values of a JSON or YAML file, and their JSON text. Scalars keep their spelling, and names their order. */
import { DEPTH_MAX } from "../../protocol/config/deployed-settings.ts";
import { LineError } from "../input/jsonl.ts";
import { escapeInvisible } from "./invisible-characters.ts";

export const TOO_DEEP = `the configuration is nested more than ${DEPTH_MAX} levels deep`;

/** An object is an array of entries, because a `Map` takes twice the memory, and a file can have a million. */
export type Value = string | Literal | List<Value> | Entry[];

export interface Entry {
  readonly name: string;
  readonly value: Value;
  /** Spellings of the name, or inside the value, that parsers of YAML disagree on and that have no quotes. */
  readonly unquoted?: readonly string[];
}

/** A scalar without quotes, other than ordinary text. The empty one is YAML's `name:`. */
export class Literal {
  readonly text: string;
  readonly json: string;
  /** Whether only this spelling, without quotes, gives every parser of YAML the same value again. */
  readonly keepsSpelling: boolean;

  constructor(text: string, json = text, keepsSpelling = false) {
    this.text = text;
    this.json = json;
    this.keepsSpelling = keepsSpelling;
  }
}

export const NULL = new Literal("null");

export class List<Item> {
  readonly items: Item[];

  constructor(items: Item[]) {
    this.items = items;
  }
}

/** Characters of full names: for any file, for each of its characters, and at most. */
const NAMES_BUDGET = { base: 2 ** 20, factor: 64, max: 2 ** 24 };

/**
 * Aliases and deep nesting let a small file have very many long names, and the name of each object is held too.
 * @throws LineError
 */
export function checkNamesSize(root: Value, fileLength: number): void {
  const budget = Math.min(NAMES_BUDGET.max, NAMES_BUDGET.base + NAMES_BUDGET.factor * fileLength);
  let total = 0;
  const count = (value: Value, pathLength: number, depth: number): void => {
    if (!Array.isArray(value)) return;
    if (depth > DEPTH_MAX && value.length > 0) throw new LineError(TOO_DEEP);
    for (const entry of value) {
      const length = pathLength + entry.name.length + 1;
      total += length;
      if (total > budget)
        throw new LineError(
          `the full names of the settings and objects exceed ${budget} characters; use fewer aliases or levels`,
        );
      count(entry.value, length, depth + 1);
    }
  };
  count(root, 0, 0);
}

export interface JsonLayout {
  /** The number of objects around the value. */
  readonly depth: number;
  /** As a file, whose names must show their invisible characters to be read again. */
  readonly isIndented?: boolean;
  readonly charactersMax: number;
}

/** Null if the text would be too long; aliases can make it exponential. @throws LineError if it is nested too deeply */
export function jsonText(root: Value, { depth, isIndented = false, charactersMax }: JsonLayout): string | null {
  const parts: string[] = [];
  let length = 0;
  const add = (part: string): boolean => {
    parts.push(part);
    length += part.length;
    return length <= charactersMax;
  };
  const lineBreak = (level: number): string => (isIndented ? `\n${"  ".repeat(level)}` : "");
  const nameText = (name: string): string =>
    isIndented ? escapeInvisible(JSON.stringify(name)) : JSON.stringify(name);
  const write = (value: Value, level: number): boolean => {
    if (typeof value === "string") return add(JSON.stringify(value));
    if (value instanceof Literal) return add(value.json);
    const [open, close, { length: count }] = value instanceof List ? ["[", "]", value.items] : ["{", "}", value];
    if (count === 0) return add(open + close);
    if (level > DEPTH_MAX) throw new LineError(TOO_DEEP);
    const begin = (at: number): boolean => add((at === 0 ? open : ",") + lineBreak(level + 1));
    const colon = isIndented ? ": " : ":";
    const fits =
      value instanceof List
        ? value.items.every((item, at) => begin(at) && write(item, level + 1))
        : value.every((entry, at) => begin(at) && add(nameText(entry.name) + colon) && write(entry.value, level + 1));
    return fits && add(lineBreak(level) + close);
  };
  return write(root, depth) ? parts.join("") : null;
}
