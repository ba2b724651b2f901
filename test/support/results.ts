/** Decodes the results of levels 0 and 1, which the product reads only as part of `StoreResult`. */
import { decode } from "../../protocol/base/codec.ts";
import { type Result, resultSchema } from "../../protocol/store/commands.ts";

/** @throws Malformed */
export const decodeResult = (input: Uint8Array): Result => decode(resultSchema, input);
