/**
 * The JSON forms of the SDK's results and errors. JSON has neither bigints nor bytes, so revisions become text, and bytes that are not UTF-8
 * become base64, as in `kv get -o json`. `toJSON` is not enumerable, so a result stays a plain object.
 */
import { bytesField, isBytes } from "./bytes.ts";

/** Gives `value` the JSON form that `toJSON` returns; by default, that of `jsonFields`. */
export function withJson<T extends object>(value: T, toJSON?: () => object): T {
  return Object.defineProperty(value, "toJSON", toJSON ? { value: toJSON } : DEFAULT_FORM);
}

function ownJson(this: object): object {
  return jsonFields(this);
}

/** V8 defines a shared accessor faster than a value. The setter lets a program assign its own `toJSON`. */
const DEFAULT_FORM: PropertyDescriptor = {
  configurable: true,
  get: () => ownJson,
  set(this: object, value: unknown) {
    Object.defineProperty(this, "toJSON", { value, writable: true });
  },
};

/** Converts only the top level. Bytes in `keyBytes` or `key` become `key` or `keyBase64`, and likewise for other names. */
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
