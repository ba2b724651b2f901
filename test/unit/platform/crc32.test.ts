import { crc32 } from "node:zlib";
import fc from "fast-check";
import { expect, test } from "vitest";
import { computeCrc32 } from "../../../platform/crc32.ts";

test("the fallback CRC-32 equals zlib's, so stored data opens on every version of Node.js", () => {
  fc.assert(
    fc.property(
      fc.uint8Array({ minLength: 1 }),
      fc.option(fc.nat(2 ** 32 - 1), { nil: undefined }),
      (bytes, previous) => {
        expect(computeCrc32(bytes, previous)).toBe(crc32(bytes, previous));
      },
    ),
  );
});
