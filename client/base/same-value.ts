/** Structural equality of decoded values. Order matters in arrays, maps and sets, but not among properties. Functions are not compared. */
import { isBytes, sameBytes } from "../../protocol/base/bytes.ts";

export function sameValue(a: unknown, b: unknown, seen: Map<object, object> = new Map()): boolean {
  if (a === b || Object.is(a, b) || (typeof a === "function" && typeof b === "function")) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (isBytes(a) && isBytes(b)) return sameBytes(a, b);
  if (seen.get(a) === b) return true;
  seen.set(a, b);
  // Unlike `instanceof`, this also works across realms.
  const kind = Object.prototype.toString.call(a);
  if (kind !== Object.prototype.toString.call(b)) return false;
  if (kind === "[object Date]") return Object.is(a.valueOf(), b.valueOf());
  if (kind === "[object Map]" || kind === "[object Set]") {
    return sameValue([...(a as Iterable<unknown>)], [...(b as Iterable<unknown>)], seen);
  }
  const entries = Object.entries(a);
  return (
    entries.length === Object.keys(b).length &&
    entries.every(([name, value]) => Object.hasOwn(b, name) && sameValue(value, Reflect.get(b, name), seen))
  );
}
