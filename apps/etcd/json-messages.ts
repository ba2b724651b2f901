/** Converts between etcd's messages and their JSON form. A number is read with all its digits, or refused. */

import type { Field, Type } from "protobufjs";
import protojson from "protobufjs/ext/protojson.js";
import { JsonObjects } from "../../platform/json-objects.ts";
import { REQUEST_BYTES_MAX } from "../../protocol/base/limits.ts";
import { jsonFaults } from "../../protocol/config/json-text.ts";
import { partsOf } from "./encoded-entries.ts";
import { EtcdError, status, tooLarge } from "./errors.ts";
import { limitJsonParts } from "./request-parts.ts";

/** The size limit of a JSON request. It allows for base64, which adds a third. */
export const JSON_BYTES_MAX: number = 2 * REQUEST_BYTES_MAX;
const PIECE_BYTES_MAX = 64 * 1024;

/** Yields each request as soon as it has arrived. An empty body is one empty request. @throws EtcdError */
export async function* requestsIn(type: Type, body: AsyncIterable<Uint8Array>): AsyncGenerator<never> {
  const objects = new JsonObjects(0);
  let isEmpty = true;
  for await (const piece of inSmallPieces(body)) {
    const texts = objects.push(piece);
    if (objects.pendingBytes > JSON_BYTES_MAX) throw tooLarge();
    if (objects.around.replace(/\s/g, "") !== "0".repeat(texts.length)) throw notJson();
    objects.around = "";
    isEmpty &&= texts.length === 0;
    for (const text of texts) {
      limitJsonParts(type, text);
      yield messageOf(type, parsed(text.toString()));
    }
  }
  if (objects.pendingBytes > 0) throw notJson();
  if (isEmpty) yield messageOf(type, {});
}

/** One WebSocket message can hold millions of requests, which must not be cut out all at once. */
async function* inSmallPieces(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const piece of body) {
    for (let at = 0; at < piece.length; at += PIECE_BYTES_MAX) yield piece.subarray(at, at + PIECE_BYTES_MAX);
  }
}

const notJson = (): EtcdError => new EtcdError(status.INVALID_ARGUMENT, "the request body is not a JSON object");

/** `JSON.parse` rounds long numbers, so each is first wrapped in an object that holds its digits in this field. */
const DIGITS = "\u0000digits";
const ESCAPE_QUOTE_OR_NUMBER = /\\.|"|(?<![\w.+-])-?[1-9]\d{15,}(?![\w.])/g;

function parsed(text: string): object {
  const { syntax, repeated } = jsonFaults(text);
  if (syntax !== null) throw notJson();
  if (repeated !== null) throw new EtcdError(status.INVALID_ARGUMENT, `duplicate field ${JSON.stringify(repeated)}`);
  let inText = false;
  const exact = !/\d{16}/.test(text)
    ? text
    : text.replace(ESCAPE_QUOTE_OR_NUMBER, (found) => {
        if (found === '"') inText = !inText;
        return inText || /^["\\]/.test(found) ? found : JSON.stringify({ [DIGITS]: found });
      });
  try {
    return JSON.parse(exact);
  } catch {
    throw notJson();
  }
}

/** Missing fields get the value 0, as in a message from gRPC. @throws EtcdError */
export function messageOf(type: Type, json: object): never {
  try {
    return type.decode(type.encode(protojson.fromJson(type, known(type, json) as object)).finish()) as never;
  } catch (error) {
    throw new EtcdError(status.INVALID_ARGUMENT, (error as Error).message);
  }
}

/**
 * Drops unknown fields, as etcd does. The equivalent `fromJson` option is not used, because it reads a misspelled enum
 * as 0.
 */
function known(type: Type, json: unknown): unknown {
  if (typeof json !== "object" || json === null || Array.isArray(json)) return json;
  const fields = Object.entries(json).flatMap(([name, value]) => {
    const snake = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    const field = type.fieldsArray.find((each) => each.name === name || each.name === snake);
    if (!field) return [];
    return [[name, Array.isArray(value) ? value.map((each) => fieldOf(field, each)) : fieldOf(field, value)]];
  });
  return Object.fromEntries(fields);
}

function fieldOf({ name, type, resolvedType: inner }: Field, value: unknown): unknown {
  if (inner && "fields" in inner) return known(inner, value);
  // `fromJson` would misread base64 that contains a line break.
  if (type === "bytes" && typeof value === "string" && !isBase64(value)) throw new Error(`${name} is not base64`);
  if (!type.endsWith("int64") || value === null) return value;
  if (typeof value === "object") return (value as Record<string, unknown>)[DIGITS] ?? value;
  const isDigits = typeof value === "string" && /^[+-]?\d+$/.test(value);
  if (isDigits || !(Math.abs(Number(value)) > Number.MAX_SAFE_INTEGER)) return value;
  throw new Error(`${name}: a number this large must be written as an integer, without a decimal point or an exponent`);
}

function isBase64(text: string): boolean {
  const digits = text.length % 4 === 0 ? text.slice(0, -2) + text.slice(-2).replace(/=+$/, "") : text;
  return digits.length % 4 !== 1 && !/[^\w+/-]/.test(digits);
}

/** etcd's form: 64-bit numbers are strings, bytes are base64, and fields with the value 0 are left out. */
export function jsonOf(type: Type, message: object): object {
  const decoded = type.decode(Buffer.concat(partsOf(type, message)));
  return withoutZeros(type.toObject(decoded, { longs: String, enums: String, bytes: String }), type);
}

function withoutZeros(value: Record<string, unknown>, type: Type): Record<string, unknown> {
  const kept: Record<string, unknown> = {};
  for (const [name, field] of Object.entries(value)) {
    const definition = type.fields[name];
    const inner = definition?.resolvedType;
    const below = inner && "fields" in inner ? inner : null;
    if (below && Array.isArray(field)) kept[name] = field.map((each) => withoutZeros(each, below));
    else if (below) kept[name] = withoutZeros(field as Record<string, unknown>, below);
    else if (inner && "values" in inner && inner.values[field as string] === 0) continue;
    else if (field !== "0" && field !== 0 && field !== "" && field !== false) kept[name] = field;
  }
  return kept;
}
