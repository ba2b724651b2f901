/**
 * Validates the bounds of a deletion. A read without bounds covers all keys, but a wrong argument must not delete them.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import type { StoreCommandOf } from "../../protocol/store/store-commands.ts";
import type { Bounds } from "../base/kv-types.ts";
import { isRecord, kindOf } from "../base/options.ts";
import { emitWarning } from "../base/warning.ts";
import type { Scope } from "./scope.ts";
import type { DeleteRangeOperation } from "./txn-types.ts";

const NAMES = ["prefix", "from", "to"] as const;

/** `invalid` describes an argument that was no bounds, which is refused when the operation is sent. */
type Deletion = Bounds & { readonly invalid?: string };

export function deleteRangeOperation(bounds: Bounds): DeleteRangeOperation & Deletion {
  const invalid = boundsFault(bounds);
  if (invalid !== null) return { type: "deleteRange", invalid };
  // A spread alone would lose inherited bounds, such as the getters of a class.
  const given = NAMES.filter((name) => has(bounds, name)).map((name) => [name, bounds[name]]);
  return { ...bounds, ...Object.fromEntries(given), type: "deleteRange" };
}

/** Every deletion of a range gets its command here. @throws QuorateError INVALID_ARGUMENT, KEY_TOO_LARGE */
export function deleteRangeCommand(scope: Scope<unknown>, bounds: Deletion): StoreCommandOf<"deleteRange"> {
  const fault = boundsFault(bounds);
  if (fault !== null) {
    const message = `op.deleteRange() needs bounds such as { prefix: "a/" } or { from: "a", to: "b" }, not ${bounds.invalid ?? fault}`;
    throw new QuorateError("INVALID_ARGUMENT", message);
  }
  if (NAMES.every((name) => bounds[name] === undefined)) {
    const keys = scope.prefix.length === 0 ? "every key" : "every key of the namespace";
    emitWarning(
      `op.deleteRange() deletes ${keys}, because its bounds are undefined; if you mean that, pass { prefix: "" }`,
    );
  }
  return { type: "deleteRange", ...scope.range(bounds) };
}

/** Whether the bounds name no key, and so select the whole namespace in which they are used. */
export function selectsAll({ prefix, from, to }: Bounds): boolean {
  return !prefix?.length && !from?.length && to === undefined;
}

/** Describes an argument that is not bounds. */
export function boundsFault(bounds: Bounds): string | null {
  if (typeof bounds !== "object" || bounds === null) return kindOf(bounds);
  const nulled = NAMES.find((name) => bounds[name] === null);
  if (nulled) return `{ ${nulled}: null }`;
  if (NAMES.some((name) => has(bounds, name))) return null;
  if (!isRecord(bounds)) return kindOf(bounds);
  const field = fieldsOf(bounds).find((name) => name !== "type" || Reflect.get(bounds, name) !== "deleteRange");
  return field === undefined ? null : `the field ${JSON.stringify(field)}`;
}

/** A proxy may supply a value that `in` does not find. */
function has(bounds: Bounds, name: keyof Bounds): boolean {
  return name in bounds || bounds[name] !== undefined;
}

/** Includes getters, which are the only fields of some classes, such as `Cache`. */
function fieldsOf(object: object | null): string[] {
  if (object === null) return [];
  const own = Object.entries(Object.getOwnPropertyDescriptors(object))
    .filter(([name, { enumerable, get }]) => enumerable || (get && name !== "__proto__"))
    .map(([name]) => name);
  return [...own, ...fieldsOf(Object.getPrototypeOf(object))];
}
