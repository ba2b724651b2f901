/**
 * Structural equality of decoded values. Order matters in arrays, maps and sets, but not among properties. Functions
 * are not compared.
 */
import { isBytes, sameBytes } from "../../protocol/base/bytes.ts";

/** Not recursive, because a value may be nested deeper than the stack allows. */
export function sameValue(first: unknown, second: unknown): boolean {
  const seen = new Map<object, object>();
  const pairs: (readonly [unknown, unknown])[] = [[first, second]];
  for (let pair = pairs.pop(); pair; pair = pairs.pop()) {
    const [a, b] = pair;
    if (a === b || Object.is(a, b) || (typeof a === "function" && typeof b === "function")) continue;
    if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
    if (seen.get(a) === b) continue;
    seen.set(a, b);
    const parts = partsOf(a, b);
    if (parts === null) return false;
    for (const part of parts) pairs.push(part);
  }
  return true;
}

/** The pairs that must be equal too; null if the objects differ already. */
function partsOf(a: object, b: object): (readonly [unknown, unknown])[] | null {
  if (isBytes(a) && isBytes(b)) return sameBytes(a, b) ? [] : null;
  // Unlike `instanceof`, this also works across realms.
  const kind = Object.prototype.toString.call(a);
  if (kind !== Object.prototype.toString.call(b)) return null;
  if (kind === "[object Date]") return [[a.valueOf(), b.valueOf()]];
  if (kind.startsWith("[object Temporal.")) return [[a.toString(), b.toString()]];
  if (kind === "[object Map]" || kind === "[object Set]")
    return [[[...(a as Iterable<unknown>)], [...(b as Iterable<unknown>)]]];
  const entries = Object.entries(a);
  if (entries.length !== Object.keys(b).length || !entries.every(([name]) => Object.hasOwn(b, name))) return null;
  return entries.map(([name, value]) => [value, Reflect.get(b, name)]);
}
