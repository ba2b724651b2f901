import * as fc from "fast-check";
import { expect, test } from "vitest";
import { mask, unmask } from "../../../build/word-mask.ts";

const offsets = fc.nat(7);

test("WebSocket masking matches RFC 6455 at every alignment and length, and leaves surrounding bytes intact", async () => {
  const keys = fc.uint8Array({ minLength: 4, maxLength: 4 });
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 70 }), keys, offsets, offsets, (source, key, start, offset) => {
      const masked = source.map((byte, at) => byte ^ (key[at % 4] as number));
      const output = new Uint8Array(start + offset + source.length + 4).subarray(start);
      mask(source, key, output, offset, source.length);
      expect([...output]).toEqual([...new Uint8Array(offset), ...masked, 0, 0, 0, 0]);

      const inPlace = output.subarray(offset, offset + source.length);
      unmask(inPlace, key);
      expect(inPlace).toEqual(source);
      mask(inPlace, key, inPlace, 0, inPlace.length);
      expect(inPlace).toEqual(masked);
    }),
  );
});
