/**
 * Encodes and decodes the most frequent command and its result: `put` and `written`. The bytes are the same as those of their schemas in
 * commands.ts. A schema finds each field by its name, which takes several times as long as these functions.
 */
import { allocate } from "./bytes.ts";
import { type FlatField, FlatInput, flatBytes, flatNullable, flatNumber } from "./flat-codec.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "./limits.ts";

export interface Put {
  type: "put";
  key: Uint8Array;
  value: Uint8Array;
  ifRevision: number | null;
}

export interface WrittenResult {
  type: "written";
  createRevision: number;
  modRevision: number;
  version: number;
}

/** Both messages are a list of four items: the number 1, which is the tag of both, and three fields. */
const LIST_OF_FOUR = 0x84;
const TAG = 1;
const FIELDS_AT = 2;

const key: FlatField<Uint8Array> = flatBytes({ min: 0, max: KEY_BYTES_MAX });
const value: FlatField<Uint8Array> = flatBytes({ min: 0, max: VALUE_BYTES_MAX });
const number: FlatField<number> = flatNumber(Number.MAX_SAFE_INTEGER);
const condition: FlatField<number | null> = flatNullable(number);

function begin(fieldBytes: number): Uint8Array {
  const out = allocate(FIELDS_AT + fieldBytes);
  out[0] = LIST_OF_FOUR;
  out[1] = TAG;
  return out;
}

export function encodePut(put: Put): Uint8Array {
  const out = begin(key.length(put.key) + value.length(put.value) + condition.length(put.ifRevision));
  const valueAt = key.write(out, FIELDS_AT, put.key);
  condition.write(out, value.write(out, valueAt, put.value), put.ifRevision);
  return out;
}

/** Decodes a put. Returns undefined for other bytes, and if the key or value is too large. The caller must then use the schema. */
export function decodePut(bytes: Uint8Array): Put | undefined {
  if (bytes[0] !== LIST_OF_FOUR || bytes[1] !== TAG) return undefined;
  const input = new FlatInput(bytes, FIELDS_AT);
  const put: Put = { type: "put", key: key.read(input), value: value.read(input), ifRevision: condition.read(input) };
  return input.isComplete ? put : undefined;
}

export function encodeWritten({ createRevision, modRevision, version }: WrittenResult): Uint8Array {
  const out = begin(number.length(createRevision) + number.length(modRevision) + number.length(version));
  const modRevisionAt = number.write(out, FIELDS_AT, createRevision);
  number.write(out, number.write(out, modRevisionAt, modRevision), version);
  return out;
}

/** Decodes the result `written`. Returns undefined for other bytes. The caller must then use the schema. */
export function decodeWritten(bytes: Uint8Array): WrittenResult | undefined {
  if (bytes[0] !== LIST_OF_FOUR || bytes[1] !== TAG) return undefined;
  const input = new FlatInput(bytes, FIELDS_AT);
  const written: WrittenResult = {
    type: "written",
    createRevision: number.read(input),
    modRevision: number.read(input),
    version: number.read(input),
  };
  return input.isComplete ? written : undefined;
}
