/**
 * `kv export --nested`: splits names at each slash, and turns JSON text back into lists, null and empty objects.
 * Importing the result gives the same keys and values.
 */
import { Scalar, stringify as yamlText } from "yaml";
import { quoted } from "../../protocol/config/json-text.ts";
import { LineError } from "../input/jsonl.ts";
import { CONFIG_BYTES_MAX, DEPTH_MAX, type Setting, TOO_LARGE } from "./config-formats.ts";
import { parseJsonValue } from "./config-object.ts";
import { type Entry, jsonText, List, Literal, NULL, type Value } from "./config-values.ts";

/** All strings are quoted, because each version of YAML converts other scalars. */
const YAML_STYLE = { defaultStringType: "QUOTE_DOUBLE", doubleQuotedAsJSON: true } as const;

/** YAML forbids these raw, or reads them as line breaks. The library escapes only what JSON does. */
const UNPRINTABLE = /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g;

export function quotedYaml(value: unknown, options: { readonly schema?: "failsafe" } = {}): string {
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return yamlText(value, { ...YAML_STYLE, ...options }).replace(UNPRINTABLE, escaped);
}

/** @throws LineError */
export function nestedJson(settings: readonly Setting[]): string {
  return indentedJson(nest(settings), CONFIG_BYTES_MAX);
}

/** @throws LineError */
export function nestedYaml(settings: readonly Setting[]): string {
  const root = nest(settings);
  // Indentation can multiply the size, and the library has no limit. YAML is seldom much shorter than JSON.
  indentedJson(root, 4 * CONFIG_BYTES_MAX);
  return quotedYaml(yamlOf(root), { schema: "failsafe" });
}

function indentedJson(root: Value, charactersMax: number): string {
  const text = jsonText(root, { depth: 0, isIndented: true, charactersMax });
  if (text === null) throw new LineError(TOO_LARGE);
  return text;
}

function yamlOf(value: Value): unknown {
  if (typeof value === "string") return value;
  if (value instanceof Literal) return Object.assign(new Scalar(value.json), { type: Scalar.PLAIN });
  if (value instanceof List) return value.items.map(yamlOf);
  return new Map(value.map((entry) => [entry.name, yamlOf(entry.value)]));
}

/** `settings` is sorted, so those of one object are adjacent. */
function nest(settings: readonly Setting[]): Entry[] {
  const names = new Set(settings.map(([name]) => name));
  const root: Entry[] = [];
  for (const [name, text] of settings) {
    const path = name.split("/");
    const own = path.pop() ?? "";
    if (path.length > DEPTH_MAX)
      throw new LineError(`${quoted(name)} has more than ${DEPTH_MAX} levels; export it without --nested`);
    let object = root;
    for (const [at, step] of path.entries()) {
      const last = object.at(-1);
      const isOpen = last?.name === step && Array.isArray(last.value) && last.value.length > 0;
      if (!isOpen) {
        const parent = path.slice(0, at + 1).join("/");
        if (names.has(parent)) {
          const why = `${quoted(parent)} cannot be both a value and the object that holds ${quoted(name)}`;
          throw new LineError(`${why}; rename one of the keys, or export them without --nested`);
        }
        object.push({ name: step, value: [] });
      }
      object = object.at(-1)?.value as Entry[];
    }
    object.push({ name: own, value: valueIn(text, path.length + 1) });
  }
  return root;
}

/** Only text that an import would write again: `[1, 2]` has a space, so it stays a string. */
function valueIn(text: string, depth: number): Value {
  if (text === "null") return NULL;
  if (text === "{}") return [];
  if (!text.startsWith("[") || !text.endsWith("]")) return text;
  try {
    const value = parseJsonValue(text);
    return jsonText(value, { depth, charactersMax: text.length }) === text ? value : text;
  } catch (error) {
    if (error instanceof LineError) return text;
    throw error;
  }
}
