/**
 * The JSON forms of the SDK's results and errors. JSON has neither bigints nor bytes, so revisions become text, and
 * bytes that are not UTF-8 become base64, as in `kv get -o json`. `toJSON` is not enumerable, so a result stays a plain
 * object.
 */
import { bytesField, isBytes } from "./bytes.ts";

/** Shared by all copies of the SDK, since a bundler may load several. */
const ENABLED = Symbol.for("quorate.jsonForms");
const shared = globalThis as { [ENABLED]?: boolean };

/**
 * Gives all later results and errors a JSON form, so that `Response.json(await kv.put(…))` works. Without this call,
 * only entries and changes have one. It applies to the whole program: a replacer of `JSON.stringify` then gets
 * revisions as text, not as bigints.
 */
export function enableJsonForms(on: boolean = true): void {
  shared[ENABLED] = on;
}

export function withJson<T extends object>(value: T, toJSON: () => object = () => jsonFields(value)): T {
  return Object.defineProperty(value, "toJSON", { value: toJSON, writable: true });
}

/** For values that released programs serialize with their own replacer, from which `toJSON` would hide the bigints. */
export function withOptionalJson<T extends object>(value: T, toJSON?: () => object): T {
  return shared[ENABLED] ? withJson(value, toJSON) : value;
}

/**
 * Converts only the top level. Bytes in `keyBytes` or `key` become `key` or `keyBase64`, and likewise for other names.
 */
export function jsonFields(fields: object): Record<string, unknown> {
  const json: Record<string, unknown> = {};
  for (const [name, field] of Object.entries(fields)) {
    if (typeof field === "bigint") json[name] = name === "version" ? Number(field) : `${field}`;
    else if (isBytes(field)) {
      const shortName = name.replace(/Bytes$/, "");
      delete json[shortName];
      Object.assign(json, bytesField(shortName, field));
    } else if (name !== "valueBytes") json[name] = field;
  }
  return json;
}
