/**
 * Inputs for property tests of decoders. Random bytes almost never decode, but a valid encoding with one change often
 * does.
 */
import * as fc from "fast-check";
import { Malformed } from "../../../protocol/base/errors.ts";

/** Valid encodings with one byte replaced, inserted, removed or appended. */
export function mutationsOf(encodings: fc.Arbitrary<Uint8Array>): fc.Arbitrary<Uint8Array> {
  const how = fc.constantFrom("replace", "insert", "remove", "append");
  return fc.tuple(encodings, how, fc.nat(), fc.nat({ max: 255 })).map(([valid, change, place, byte]) => {
    const bytes = [...valid];
    const at = place % bytes.length;
    if (change === "replace") bytes[at] = byte;
    else if (change === "remove") bytes.splice(at, 1);
    else bytes.splice(change === "insert" ? at : bytes.length, 0, byte);
    return Uint8Array.from(bytes);
  });
}

/** Bytes from a peer must decode or throw Malformed; any other error fails the test. */
export function malformedOr<T>(decode: () => T): T | "malformed" {
  try {
    return decode();
  } catch (error) {
    if (error instanceof Malformed) return "malformed";
    throw error;
  }
}
