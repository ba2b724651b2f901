/**
 * Reads the settings of a JSON or YAML object, and what their text cannot say. Nested names are joined with a slash.
 * Lists, null and empty objects become JSON text. Other scalars stay as written, such as `1.10`, `007` and `no`.
 */
import { visit } from "jsonc-parser";
import type { FileTypes } from "../../apps/restore/index.ts";
import { VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { DEPTH_MAX, isTypesName, looksTyped, type Setting } from "../../protocol/config/deployed-settings.ts";
import { jsonFaults, lineAt, quoted } from "../../protocol/config/json-text.ts";
import { LineError } from "../input/jsonl.ts";
import { UNTYPED } from "./config-formats.ts";
import { type Entry, jsonText, List, Literal, NULL, TOO_DEEP, type Value } from "./config-values.ts";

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

/** Fills `types` as it goes. @throws LineError */
export function* settingsOf(root: Value, types: FileTypes | null): Generator<Setting> {
  // The file has only comments or document markers.
  if ((root instanceof Literal ? root.text : root) === "") return;
  if (!Array.isArray(root)) throw new LineError("the file is not an object of names and values");

  function* flatten(entries: readonly Entry[], path: string, depth: number): Generator<Setting> {
    if (depth > DEPTH_MAX) throw new LineError(TOO_DEEP);
    for (const entry of entries) {
      const [name, { value }] = [path + entry.name, entry];
      if (Array.isArray(value) && value.length > 0) {
        if (types) note(types, name, { ...entry, value: [] }, true);
        yield* flatten(value, `${name}/`, depth + 1);
        continue;
      }
      const text = typeof value === "string" ? value : value instanceof Literal ? value.text : null;
      // This comes first, because it bounds what aliases expand to.
      const stored = text ?? storedText(name, value, depth + 1);
      if (types) note(types, name, entry);
      // Without types, `kv export --nested` takes such text for null, an object or a list.
      if (types) types.isNeeded ||= typeof value !== "string" || (/^[[{n]/.test(value) && looksTyped(value));
      yield [name, stored];
    }
  }

  yield* flatten(root, "", 0);
}

function note(types: FileTypes, name: string, entry: Entry, isSection = false): void {
  const shown = (): string => quoted(name.slice(0, 100));
  if (isTypesName(name)) throw new LineError(`the name ${shown()} is reserved for the types of settings; rename it`);
  if (types.settings.has(name) || types.sections.has(name))
    throw new LineError(`${shown()} appears twice; remove one, or ${UNTYPED}`);
  (isSection ? types.sections : types.settings).add(name);
  const [unquoted, strings] = [new Set<string>(), new Set<string>()];
  const collect = (value: Value): void => {
    if (typeof value === "string") strings.add(value);
    else if (value instanceof List) value.items.forEach(collect);
    else if (!(value instanceof Literal)) {
      for (const each of value) {
        (each.unquoted ? unquoted : strings).add(each.name);
        collect(each.value);
      }
    } else if (value.keepsSpelling) unquoted.add(value.text);
  };
  collect([entry]);
  if ([...unquoted].some((text) => text !== "" && strings.has(text))) {
    const why = "a word such as no, or a number, appears with and without quotes, and parsers disagree on the latter";
    throw new LineError(`in ${shown()}, ${why}; put it in quotes, write true or false, or ${UNTYPED}`);
  }
  const exception = {
    ...(typeof entry.value === "string" ? { string: true as const } : {}),
    ...(entry.name === "" || entry.name.includes("/") ? { name: entry.name } : {}),
    ...(unquoted.size > 0 ? { unquoted: [...unquoted].sort() } : {}),
  };
  if (Object.keys(exception).length > 0) types.exceptions.set(name, exception);
  types.isNeeded ||= isSection || "name" in exception || "unquoted" in exception;
}

function storedText(name: string, value: Value, depth: number): string {
  const text = jsonText(value, { depth, charactersMax: VALUE_BYTES_MAX });
  if (text !== null) return text;
  throw new LineError(
    `${quoted(name.slice(0, 100))}: as JSON text, the list exceeds the ${VALUE_BYTES_MAX} bytes of a value; split it`,
  );
}
