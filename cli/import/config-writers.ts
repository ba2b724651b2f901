/**
 * Writes deployed settings as JSON or YAML, with their types. Importing the result gives the same keys, and values with
 * the same meaning.
 */
import { Scalar, stringify as yamlText } from "yaml";
import type { DeployedSettings, Level } from "../../protocol/config/deployed-settings.ts";
import { LineError } from "../input/jsonl.ts";
import { CONFIG_BYTES_MAX, TOO_LARGE } from "./config-formats.ts";
import { parseJsonValue } from "./config-object.ts";
import { type Entry, jsonText, List, Literal, type Value } from "./config-values.ts";
import { escapeInvisible } from "./invisible-characters.ts";

/** All strings are quoted, because each version of YAML converts other scalars. */
const YAML_STYLE = { defaultStringType: "QUOTE_DOUBLE", doubleQuotedAsJSON: true, schema: "failsafe" } as const;

/** YAML forbids these raw, or reads them as line breaks. The library escapes only what JSON does. */
const UNPRINTABLE = /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g;

/** @throws LineError, QuorateError DECODE_FAILED */
export function writeJson(deployed: DeployedSettings, nested: boolean): string {
  return `${indentedJson(rootOf(deployed, nested), CONFIG_BYTES_MAX)}\n`;
}

/** @throws LineError, QuorateError DECODE_FAILED */
export function writeYaml(deployed: DeployedSettings, nested: boolean): string {
  const root = rootOf(deployed, nested);
  // Indentation can multiply the size, and the library has no limit. YAML is seldom much shorter than JSON.
  indentedJson(root, 4 * CONFIG_BYTES_MAX);
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  const text = yamlText(yamlOf(root, new Set()), { ...YAML_STYLE, customTags: ["null"] });
  return escapeInvisible(text.replace(UNPRINTABLE, escaped));
}

function indentedJson(root: Value, charactersMax: number): string {
  const text = jsonText(root, { depth: 0, isIndented: true, charactersMax });
  if (text === null) throw new LineError(TOO_LARGE);
  return text;
}

/** What had no quotes gets none, so each parser reads it as it read the original. */
function yamlOf(value: Value, unquoted: ReadonlySet<string>): unknown {
  const plain = (text: string): Scalar => Object.assign(new Scalar(text), { type: Scalar.PLAIN });
  if (typeof value === "string") return value !== "" && unquoted.has(value) ? plain(value) : value;
  if (value instanceof List) return value.items.map((item) => yamlOf(item, unquoted));
  if (value instanceof Literal) {
    if (value.json === "null") return Object.assign(new Scalar(null), { source: value.text });
    if (unquoted.has(value.text)) return plain(value.text);
    // YAML 1.1 needs a point and a sign in a number with an exponent.
    return plain(value.json.replace(/^(-?\d+)(?=e)/i, "$1.0").replace(/(?<=\d)e(?=\d)/i, "e+"));
  }
  return new Map(
    value.map((entry) => {
      const own = entry.unquoted ? new Set(entry.unquoted) : unquoted;
      return [yamlOf(entry.name, own), yamlOf(entry.value, own)];
    }),
  );
}

function rootOf(deployed: DeployedSettings, nested: boolean): Entry[] {
  const entryOf = (own: string, { name, content }: Level, depth: number): Entry => {
    const value =
      typeof content !== "string"
        ? Array.from(content, ([inner, level]) => entryOf(inner, level, depth + 1))
        : deployed.hasTypes(name)
          ? typedValue(content, deployed.jsonOf(name, content))
          : nested
            ? untypedValue(content, depth)
            : content;
    return { name: own, value, unquoted: deployed.exceptionOf(name).unquoted ?? [] };
  };
  // Beside a deployed file, a flat name would change the object's shape with the next deploy.
  const isFlat = nested || deployed.hasTypes("") ? undefined : (name: string) => !deployed.hasTypes(name);
  return Array.from(deployed.nest(isFlat), ([own, level]) => entryOf(own, level, 1));
}

function typedValue(text: string, json: string): Value {
  if (json.startsWith('"')) return text;
  return /^[[{]/.test(json) ? parseJsonValue(json) : new Literal(text, json);
}

/** For keys that were written without types. Only text that an import would write: `[1, 2]` stays a string. */
function untypedValue(text: string, depth: number): Value {
  if (text !== "null" && text !== "{}" && !/^\[.*\]$/s.test(text)) return text;
  try {
    const value = parseJsonValue(text);
    return jsonText(value, { depth, charactersMax: text.length }) === text ? value : text;
  } catch (error) {
    if (error instanceof LineError) return text;
    throw error;
  }
}
