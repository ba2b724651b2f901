/**
 * Converts the JSON form of a transaction to the objects of the SDK, and refuses unknown fields. An error gives the
 * location: a line of the text form, or a path such as `do[0]`.
 *
 * ```json
 * {
 *   "if": [{"key": "seat/12", "missing": true}],
 *   "do": [{"type": "put", "key": "seat/12", "value": "Ada"}, {"type": "get", "key": "price"}],
 *   "else": [{"type": "get", "key": "seat/12"}]
 * }
 * ```
 */

import { InvalidArgumentError } from "commander";
import type { ExactBounds, ExpiryOptions } from "../../client/base/kv-types.ts";
import { checkEntryPrefix } from "../../client/commands/derived-writes.ts";
import type { Condition, NestedTxn, Operation, Relation } from "../../client/commands/txn-types.ts";
import { compare, op } from "../../client/kv/operations.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { RELATIONS } from "../../protocol/store/store-commands.ts";
import { parseTtl } from "../input/durations.ts";
import { creationOf, expiryOf } from "../input/expiry.ts";
import { LineError, part } from "../input/jsonl.ts";
import { checkKey, checkValue, prefixToDelete } from "../input/keys.ts";
import { parseAmount } from "../input/numbers.ts";
import { CommandExit } from "../terminal/exit.ts";
import type { Fields } from "./text.ts";

const BOUNDS = ["prefix", "prefixBase64", "from", "fromBase64", "to", "toBase64"];
const KEY = ["key", "keyBase64"];
const FIELDS = {
  txn: ["if", "do", "else"],
  put: [...KEY, "value", "valueBase64", "lease", "ttl", "keepTtl"],
  append: ["prefix", "prefixBase64", "value", "valueBase64", "lease", "ttl"],
  increment: [...KEY, "by", "min", "max", "lease", "ttl"],
  get: [...KEY, "revision"],
  delete: [...KEY, ...BOUNDS],
  range: [...BOUNDS, "limit", "reverse", "keysOnly", "revision"],
  count: [...BOUNDS, "revision"],
} as const;
const CONDITION = [...KEY, ...BOUNDS, "missing", "exists", "target", "relation", "operand", "operandBase64"];

/** `lines` has the line numbers of the text form. @throws LineError */
export function txnFrom(json: unknown, lines: ReadonlyMap<unknown, number>, at = ""): NestedTxn<Uint8Array> {
  const fields = fieldsIn(json, at || "the transaction");
  const listed = <T>(name: "if" | "do" | "else", read: (fields: Fields, at: string) => T): T[] => {
    // jq gives null for a missing field, and the operations would run without their conditions.
    const list = name === "if" && fields.if === null ? null : (fields[name] ?? []);
    if (!Array.isArray(list)) throw new LineError(`${at}${name}: it must be a list`);
    return list.map((each, index) => {
      const path = `${at}${name}[${index}]`;
      const place = lines.has(each) ? `line ${lines.get(each)}` : path;
      return placed(place, () => read(fieldsIn(each, path), path));
    });
  };
  const operation = (inner: Fields, path: string) => operationOf(inner, lines, path);
  placed(at || "the transaction", () => onlyKnown(fields, [...FIELDS.txn, ...(at === "" ? [] : ["type"])]));
  return {
    type: "txn",
    conditions: listed("if", conditionOf),
    success: listed("do", operation),
    failure: listed("else", operation),
  };
}

/** An error whose message already starts with its location. */
class PlacedError extends LineError {}

function placed<T>(place: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof PlacedError) throw error;
    const isInput = error instanceof LineError || error instanceof QuorateError || error instanceof CommandExit;
    throw isInput ? new PlacedError(`${place}: ${error.message}`) : error;
  }
}

function fieldsIn(json: unknown, at: string): Fields {
  if (typeof json === "object" && json !== null && !Array.isArray(json)) return json as Fields;
  throw new PlacedError(`${at}: it must be an object`);
}

function onlyKnown(fields: Fields, known: readonly string[]): void {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown !== undefined) {
    throw new LineError(`${JSON.stringify(unknown)} is not allowed here; expected one of ${known.join(", ")}`);
  }
}

const has = (fields: Fields, name: string): boolean =>
  Object.hasOwn(fields, name) || Object.hasOwn(fields, `${name}Base64`);

function operationOf(fields: Fields, lines: ReadonlyMap<unknown, number>, at: string): Operation<Uint8Array> {
  const { type } = fields;
  if (typeof type !== "string" || !Object.hasOwn(FIELDS, type)) {
    throw new LineError(`"type" must be one of ${Object.keys(FIELDS).join(", ")}`);
  }
  const known = type as keyof typeof FIELDS;
  onlyKnown(fields, ["type", ...FIELDS[known]]);
  switch (known) {
    case "txn":
      return txnFrom(fields, lines, `${at}.`);
    case "put":
      return op.put(keyIn(fields), checkValue(part(fields, "value")), expiryIn(fields));
    case "append":
      return op.append(
        checkEntryPrefix(part(fields, "prefix")),
        checkValue(part(fields, "value")),
        creationOf(expiryIn(fields)),
      );
    case "increment": {
      const bound = (name: string) => (fields[name] === undefined ? {} : { [name]: amountIn(fields[name], name) });
      const by = fields.by === undefined ? 1n : amountIn(fields.by, "by");
      return op.increment(keyIn(fields), by, { ...bound("min"), ...bound("max"), ...creationOf(expiryIn(fields)) });
    }
    case "get":
      return op.get(keyIn(fields), { revision: revisionIn(fields) });
    case "delete": {
      if (!["prefix", "from", "to"].some((name) => has(fields, name))) return op.delete(keyIn(fields));
      if (has(fields, "key")) throw new LineError("specify either a key, or a range");
      if (has(fields, "prefix")) prefixToDelete(part(fields, "prefix"));
      if (has(fields, "from") && part(fields, "from").length === 0)
        throw new LineError(
          "from is empty, so the deletion would begin at the first key; if you mean that, specify only to",
        );
      return op.deleteRange(boundsIn(fields));
    }
    case "range": {
      const { limit } = fields;
      const how = { reverse: flagIn(fields, "reverse"), keysOnly: flagIn(fields, "keysOnly") };
      const pages = limit === undefined ? {} : { limit: Number(numberIn(limit, "limit")) };
      return op.page({ ...boundsIn(fields), ...how, ...pages, revision: revisionIn(fields) });
    }
    case "count":
      return op.count({ ...boundsIn(fields), revision: revisionIn(fields) });
  }
}

const TARGETS = ["value", "createRevision", "modRevision", "version", "lease", "count"] as const;

function conditionOf(fields: Fields): Condition<Uint8Array> {
  onlyKnown(fields, CONDITION);
  if (has(fields, "key") && BOUNDS.some((name) => Object.hasOwn(fields, name))) {
    throw new LineError("specify either a key, or a range");
  }
  const of = compare(has(fields, "key") ? keyIn(fields) : rangeIn(fields));
  const { target, relation } = fields;
  const kinds = ["missing", "exists", "target"].filter((name) => fields[name] !== undefined);
  if (kinds.length !== 1) throw new LineError("a condition must have one of missing, exists or target");
  if (target === undefined) {
    const [kind] = kinds as ["missing" | "exists"];
    if (fields[kind] !== true) throw new LineError(`"${kind}" must be true`);
    if (relation !== undefined || has(fields, "operand")) throw new LineError(`"${kind}" has no relation or operand`);
    return of[kind]();
  }
  if (!TARGETS.some((known) => known === target)) throw new LineError(`"target" must be one of ${TARGETS.join(", ")}`);
  if (!RELATIONS.some((known) => known === relation)) {
    throw new LineError(`"relation" must be one of ${RELATIONS.join(", ")}`);
  }
  const how = relation as Relation;
  if (target === "value") return of.value(how, part(fields, "operand"));
  if (target === "count") return of.count(how, Number(numberIn(fields.operand, "operand")));
  if (target !== "lease") {
    return of[target as "createRevision" | "modRevision" | "version"](how, numberIn(fields.operand, "operand"));
  }
  if (how !== "=" && how !== "!=") throw new LineError("leases can only be compared with = and !=");
  return of.lease(how, fields.operand === "none" ? null : (leaseIn(fields.operand) ?? null));
}

function keyIn(fields: Fields): Uint8Array {
  return checkKey(part(fields, "key"));
}

function boundsIn(fields: Fields): ExactBounds {
  if (has(fields, "prefix") && (has(fields, "from") || has(fields, "to"))) {
    throw new LineError("specify either a prefix, or from and to");
  }
  if (has(fields, "to") && part(fields, "to").length === 0)
    throw new LineError("to is empty, so the range has no keys; omit it for a range without an end");
  const bound = (name: string) => (has(fields, name) ? { [name]: part(fields, name) } : {});
  return { ...bound("prefix"), ...bound("from"), ...bound("to") };
}

function rangeIn(fields: Fields): ExactBounds {
  const bounds = boundsIn(fields);
  if (Object.keys(bounds).length === 0) throw new LineError("a condition needs a key or a range");
  return bounds;
}

function numberIn(value: unknown, name: string): bigint {
  const text = String(value);
  if ((typeof value === "string" || typeof value === "number") && /^\d{1,16}$/.test(text)) {
    if (Number(text) <= Number.MAX_SAFE_INTEGER) return BigInt(text);
  }
  throw new LineError(`${JSON.stringify(name)} must be a non-negative integer`);
}

function amountIn(value: unknown, name: string): bigint {
  // JSON.parse has already rounded a larger number.
  if (typeof value !== "string" && !Number.isSafeInteger(value))
    throw new LineError(`"${name}" must be an integer; write a large one as a string`);
  return parsedField(name, String(value), parseAmount);
}

function revisionIn({ revision }: Fields): bigint | undefined {
  return revision === undefined ? undefined : numberIn(revision, "revision");
}

function flagIn(fields: Fields, name: string): boolean {
  const value = fields[name] ?? false;
  if (typeof value === "boolean") return value;
  throw new LineError(`${JSON.stringify(name)} must be true or false`);
}

function expiryIn(fields: Fields): ExpiryOptions {
  const [lease, ttl] = [leaseIn(fields.lease), ttlIn(fields.ttl)];
  if (lease !== undefined && ttl !== undefined) throw new LineError("specify either ttl or lease");
  return expiryOf({ lease, ttl, keepTtl: flagIn(fields, "keepTtl") || undefined });
}

function ttlIn(value: unknown): number | undefined {
  if (value === undefined) return undefined;
  return parsedField("ttl", typeof value === "string" ? value : JSON.stringify(value), parseTtl);
}

/** `parse` is the parser of an option. */
function parsedField<T>(name: string, text: string, parse: (text: string) => T): T {
  try {
    return parse(text);
  } catch (error) {
    throw error instanceof InvalidArgumentError ? new LineError(`"${name}" is invalid. ${error.message}`) : error;
  }
}

function leaseIn(value: unknown): string | undefined {
  if (value === undefined) return undefined;
  if (typeof value === "string" && /^[0-9a-f]{16}$/i.test(value)) return value.toLowerCase();
  throw new LineError('a lease must be an id of 16 hexadecimal digits, or "none" in a condition');
}
