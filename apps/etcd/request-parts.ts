/**
 * Counts the parts of a request before it is decoded. A part of two bytes becomes objects of a kilobyte, so the limit
 * on a request's size does not protect the heap. transaction.ts applies the store's exact limits afterwards.
 */
import protobuf, { type Type } from "protobufjs";
import { TXN_DEPTH_MAX, TXN_PARTS_MAX } from "../../protocol/base/limits.ts";
import { type EtcdError, tooLarge, tooManyOperations } from "./errors.ts";

/** The elements of all lists in a request. No other request needs as many as a transaction. */
const PARTS_MAX = TXN_PARTS_MAX;
/** The members of all JSON objects, known or not. The largest part, a range, has 14. */
const MEMBERS_MAX = 16 * PARTS_MAX;
/** A nested transaction takes two levels in protobuf, and three in JSON. */
const DEPTH_MAX = 4 * TXN_DEPTH_MAX;

const LENGTH_DELIMITED = 2;
const [QUOTE, BACKSLASH, COMMA, COLON, OPEN_OBJECT, CLOSE_OBJECT, OPEN_LIST, CLOSE_LIST] = Buffer.from('"\\,:{}[]');
const SPACE = 0x20;

const refusalOf = ({ name }: Type): EtcdError => (name === "TxnRequest" ? tooManyOperations() : tooLarge());

/** @throws EtcdError if the message has too many parts; Error if it is malformed */
export function limitProtobufParts(request: Type, message: Uint8Array): void {
  const reader = protobuf.Reader.create(message);
  let parts = 0;
  const count = (type: Type, end: number, depth: number): void => {
    if (depth > DEPTH_MAX) throw refusalOf(request);
    while (reader.pos < end) {
      const tag = reader.uint32();
      const wireType = tag & 7;
      const { repeated = false, resolvedType: inner = null } = type.fieldsById[tag >>> 3] ?? {};
      const start = reader.pos;
      const isMessage = wireType === LENGTH_DELIMITED && inner instanceof protobuf.Type;
      if (isMessage) count(inner, reader.uint32() + reader.pos, depth + 1);
      else reader.skipType(wireType);
      // Numbers may be packed into one field, at a byte each.
      if (repeated) parts += isMessage ? 1 : reader.pos - start;
      if (parts > PARTS_MAX) throw refusalOf(request);
    }
  };
  count(request, reader.len, 1);
}

/** Does not check the syntax. @throws EtcdError if the text has too many parts */
export function limitJsonParts(request: Type, text: Uint8Array): void {
  /** The bracket of each open list or object. */
  const open: number[] = [];
  let [parts, members] = [0, 0];
  let beginsElement = false;
  for (let at = 0; at < text.length; at++) {
    const byte = text[at] as number;
    if (byte <= SPACE) continue;
    if (beginsElement && byte !== CLOSE_LIST) parts++;
    beginsElement = byte === OPEN_LIST || (byte === COMMA && open.at(-1) === OPEN_LIST);
    if (byte === OPEN_LIST || byte === OPEN_OBJECT) open.push(byte);
    else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) open.pop();
    else if (byte === COLON) members++;
    else if (byte === QUOTE) at = endOfString(text, at);
    if (parts > PARTS_MAX || members > MEMBERS_MAX || open.length > DEPTH_MAX) throw refusalOf(request);
  }
}

function endOfString(text: Uint8Array, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== QUOTE) at += text[at] === BACKSLASH ? 2 : 1;
  return at;
}
