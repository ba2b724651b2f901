import * as fc from "fast-check";
import { expect, it } from "vitest";
import { compareLatin1, latin1, latin1Part } from "../../../../protocol/base/bytes.ts";

const tail = fc.uint8Array({ maxLength: 3 }).map(latin1);
const start = fc.constantFrom(0, 126, 382, 4_094, 8_190).map((length) => "\xff\0".repeat(length / 2));

it("compareLatin1 orders strings of every length like their bytes", async () => {
  await fc.assert(
    fc.property(start, start, tail, tail, (one, other, x, y) => {
      for (const [a, b] of [
        [one + x, one + y],
        [one + x, other + y],
        [x + one, y + one],
      ] as const)
        expect(compareLatin1(a, b)).toBe(Buffer.compare(Buffer.from(a, "latin1"), Buffer.from(b, "latin1")));
    }),
  );
});

it("latin1Part equals slice", async () => {
  await fc.assert(fc.property(start, tail, (a, b) => latin1Part(`x${a}${b}`, 1) === a + b));
});
