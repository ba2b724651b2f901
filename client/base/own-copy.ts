/** Copies an argument that is encoded only later, so that a caller may reuse its buffers and objects. */
import { isBytes } from "../../protocol/base/bytes.ts";

/**
 * Copies bytes, dates, arrays and plain objects. An instance of a class, or an object with its own JSON form, stays,
 * because only its codec knows it.
 */
export function ownCopy<T>(value: T, copies?: Map<object, unknown>): T {
  if (typeof value !== "object" || value === null) return value;
  if (isBytes(value)) return Uint8Array.prototype.slice.call(value) as T;
  if (ArrayBuffer.isView(value) || value instanceof Date) return structuredClone(value);
  const prototype: unknown = Object.getPrototypeOf(value);
  if ((prototype !== Array.prototype && prototype !== Object.prototype) || "toJSON" in value) return value;
  const seen = copies ?? new Map<object, unknown>();
  if (seen.has(value)) return seen.get(value) as T;
  const copy = (Array.isArray(value) ? value.slice() : { ...value }) as Record<string, unknown>;
  seen.set(value, copy);
  for (const name of Object.keys(copy)) if (typeof copy[name] === "object") copy[name] = ownCopy(copy[name], seen);
  return copy as T;
}
