/**
 * Validates the bounds of a deletion. A read without bounds covers all keys, but a wrong or undefined argument must not
 * delete them.
 */
import type { StoreCommandOf } from "../../protocol/store/store-commands.ts";
import type { Bounds } from "../base/kv-types.ts";
import { invalidCall, isRecord, kindOf } from "../base/options.ts";
import type { Scope } from "./scope.ts";

const NAMES = ["prefix", "from", "to"] as const;

/**
 * The bounds that are given, also inherited ones such as the getters of a class.
 * @throws QuorateError INVALID_ARGUMENT
 */
export function deletionBounds(bounds: Bounds): Bounds {
  const refuse = (what: string): never => {
    const forms = '{ prefix: "a/" }, { from: "a", to: "b" }, only one of these ends, or { prefix: "" } for all keys';
    throw invalidCall("op.deleteRange", `got ${what}; pass ${forms}`);
  };
  if (!isRecord(bounds)) refuse(kindOf(bounds));
  // A proxy may supply a value that `in` does not find.
  const given = NAMES.filter((name) => name in bounds || bounds[name] !== undefined);
  if (given.length === 0) refuse("no bounds");
  for (const name of given) if ((bounds[name] ?? null) === null) refuse(`{ ${name}: ${bounds[name]} }`);
  if (given.length === 1 && bounds.from?.length === 0) refuse("only an empty from");
  return Object.fromEntries(given.map((name) => [name, bounds[name]]));
}

/** For a call that deletes the history of all keys. @throws QuorateError INVALID_ARGUMENT */
export function refuseNamespace(call: string, prefix: Uint8Array): void {
  if (prefix.length > 0) throw invalidCall(call, "deletes the history of all keys; call it outside of the namespace");
}

/** Every deletion of a range gets its command here. @throws QuorateError INVALID_ARGUMENT, KEY_TOO_LARGE */
export function deleteRangeCommand(scope: Scope<unknown>, bounds: Bounds): StoreCommandOf<"deleteRange"> {
  return { type: "deleteRange", ...scope.range(deletionBounds(bounds)) };
}
