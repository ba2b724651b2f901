/** The functions for `put` and `written` give the same bytes, values and verdicts as the schemas. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { decode, encode } from "../../../../protocol/base/codec.ts";
import { decoded } from "../../../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { decodePut, decodeWritten } from "../../../../protocol/base/put-codec.ts";
import { encodeResult } from "../../../../protocol/store/commands.ts";
import {
  decodeStoreCommand,
  decodeStoreResult,
  encodeStoreCommand,
  storeCommandSchema,
  storeResultSchema,
} from "../../../../protocol/store/store-commands.ts";

const number = fc.oneof(
  fc.nat(300),
  fc.constantFrom(0xffff, 0x1_0000, 0xffff_ffff, 0x1_0000_0000, Number.MAX_SAFE_INTEGER),
  fc.maxSafeNat(),
);
const bytes = fc.uint8Array({ maxLength: 300, size: "max" }).map((each) => Buffer.from(each));
const puts = fc.record({ type: fc.constant("put" as const), key: bytes, value: bytes, ifRevision: fc.option(number) });
const results = fc.record({
  type: fc.constant("written" as const),
  createRevision: number,
  modRevision: number,
  version: number,
});

/** Returns the bytes with one byte changed, without their end, and with one more byte. */
function damaged(input: Uint8Array, place: number, byte: number): Buffer[] {
  const at = place % input.length;
  const changed = Buffer.from(input);
  changed[at] = byte;
  return [changed, Buffer.from(input.subarray(0, at)), Buffer.from([...input, byte])];
}

test("a put has the bytes and the value of its schema", () => {
  fc.assert(
    fc.property(puts, (put) => {
      const encoded = encodeStoreCommand(put);
      expect(encoded).toEqual(encode(storeCommandSchema, put));
      expect(decodePut(encoded)).toEqual(put);
    }),
  );
});

test("the result of a put has the bytes and the value of its schema", () => {
  fc.assert(
    fc.property(results, (written) => {
      const encoded = encodeResult(written);
      expect(encoded).toEqual(encode(storeResultSchema, written));
      expect(decodeWritten(encoded)).toEqual(written);
    }),
  );
});

test("changed, cut or longer bytes get the verdict of the schema", () => {
  const place = fc.oneof(fc.nat(5), fc.nat());
  fc.assert(
    fc.property(puts, results, place, fc.nat(255), (put, written, at, byte) => {
      for (const input of damaged(encodeStoreCommand(put), at, byte)) {
        expect(decoded(() => decodeStoreCommand(input))).toEqual(decoded(() => decode(storeCommandSchema, input)));
      }
      for (const input of damaged(encodeResult(written), at, byte)) {
        expect(decoded(() => decodeStoreResult(input))).toEqual(decoded(() => decode(storeResultSchema, input)));
      }
    }),
    { numRuns: 2_000 },
  );
});

test("a put with a key or value that is slightly too large is still decoded, so that the service can name the fault", () => {
  const sizes = [
    [KEY_BYTES_MAX + 1, 1],
    [1, VALUE_BYTES_MAX + 1],
  ] as const;
  for (const [keyBytes, valueBytes] of sizes) {
    const put = { type: "put", key: Buffer.alloc(keyBytes), value: Buffer.alloc(valueBytes), ifRevision: 3 } as const;
    const command = decodeStoreCommand(encodeStoreCommand(put));
    expect(command.type === "put" && [command.key.length, command.value.length]).toEqual([keyBytes, valueBytes]);
  }
});
