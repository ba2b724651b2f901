/** The values of a JSON or YAML file, and their JSON text. Scalars keep their spelling, and names their order. */
import { LineError } from "../input/jsonl.ts";
import { DEPTH_MAX, TOO_DEEP } from "./config-formats.ts";

/** An object is an array of entries, because a `Map` takes twice the memory, and a file can have a million. */
export type Value = string | Literal | List<Value> | Entry[];

export interface Entry {
  readonly name: string;
  readonly value: Value;
}

/** A scalar that JSON writes without quotes. The empty one is YAML's `name:`, which is null inside of a list. */
export class Literal {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }

  get json(): string {
    return this.text || "null";
  }
}

export const NULL = new Literal("null");

export class List<Item> {
  readonly items: Item[];

  constructor(items: Item[]) {
    this.items = items;
  }
}

export interface JsonLayout {
  /** The number of objects around the value. */
  readonly depth: number;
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
        : value.every(
            (entry, at) => begin(at) && add(JSON.stringify(entry.name) + colon) && write(entry.value, level + 1),
          );
    return fits && add(lineBreak(level) + close);
  };
  return write(root, depth) ? parts.join("") : null;
}
