/**
 * Reads the settings of a JSON or YAML object. Nested names are joined with a slash. Lists, null and empty objects
 * become JSON text. No scalar is converted: `1.10`, `007` and `no` stay as written.
 */
import { visit } from "jsonc-parser";
import { utf8 } from "../../protocol/base/bytes.ts";
import { VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { jsonFaults, lineAt, quoted } from "../../protocol/config/json-text.ts";
import { LineError } from "../input/jsonl.ts";
import { DEPTH_MAX, type Setting, TOO_DEEP } from "./config-formats.ts";
import { type Entry, jsonText, List, Literal, NULL, type Value } from "./config-values.ts";
import { NamedKeys } from "./named-keys.ts";

/** `JSON.parse` would round numbers, and reorder names. @throws LineError */
export function parseJsonValue(text: string): Value {
  const { syntax, repeated, repeatedAt } = jsonFaults(text);
  if (syntax !== null) {
    const advice = /(^|\s)\/[/*]|,\s*[}\]]/.test(text) ? "; JSON allows no comments or trailing commas" : "";
    throw new LineError(`not JSON (${syntax})${advice}`);
  }
  if (repeated !== null)
    throw new LineError(
      `line ${lineAt(text, repeatedAt)}: ${quoted(repeated.slice(0, 100))} appears twice; remove one`,
    );
  const root = new List<Value>([]);
  const open: (List<Value> | Entry[])[] = [];
  let name = "";
  const add = (value: Value): void => {
    const parent = open.at(-1) ?? root;
    if (parent instanceof List) parent.items.push(value);
    else parent.push({ name, value });
    if (value instanceof List || Array.isArray(value)) open.push(value);
  };
  visit(text, {
    onObjectBegin: () => add([]),
    onArrayBegin: () => add(new List([])),
    onObjectEnd: () => void open.pop(),
    onArrayEnd: () => void open.pop(),
    onObjectProperty(property) {
      name = property;
    },
    onLiteralValue(value: unknown, offset, length) {
      add(typeof value === "string" ? value : value === null ? NULL : new Literal(text.slice(offset, offset + length)));
    },
  });
  return root.items[0] ?? NULL;
}

/** `note` is called after the last setting. @throws LineError */
export function* settingsOf(root: Value, note: (text: string) => void): Generator<Setting> {
  // The file has only comments or document markers.
  if ((root instanceof Literal ? root.text : root) === "") return;
  if (!Array.isArray(root)) throw new LineError("the file is not an object of names and values");
  const [asJson, withSlash] = [new NamedKeys("setting"), new NamedKeys("name")];

  function* flatten(entries: readonly Entry[], path: string, depth: number): Generator<Setting> {
    if (depth > DEPTH_MAX) throw new LineError(TOO_DEEP);
    for (const { name: own, value } of entries) {
      const name = path + own;
      // At the top, a slash is how a flat export writes nested names.
      if (depth > 0 && own.includes("/")) withSlash.add(utf8(own.slice(0, 100)));
      if (typeof value === "string") yield [name, value];
      else if (value instanceof Literal && value !== NULL) yield [name, value.text];
      else if (Array.isArray(value) && value.length > 0) yield* flatten(value, `${name}/`, depth + 1);
      else {
        asJson.add(utf8(name.slice(0, 100)));
        yield [name, storedText(name, value, depth + 1)];
      }
    }
  }

  yield* flatten(root, "", 0);
  if (asJson.count > 0) note(`lists, null and empty objects are stored as JSON text: ${asJson}`);
  if (withSlash.count > 0) note(`kv export --nested will take the / in ${withSlash} for a further level`);
}

function storedText(name: string, value: Value, depth: number): string {
  const text = jsonText(value, { depth, charactersMax: VALUE_BYTES_MAX });
  if (text !== null) return text;
  throw new LineError(
    `${quoted(name.slice(0, 100))}: as JSON text, the list exceeds the ${VALUE_BYTES_MAX} bytes of a value; split it`,
  );
}
