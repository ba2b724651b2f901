import * as fc from "fast-check";
import { expect, test } from "vitest";
import { FrameFilter } from "../../../../apps/etcd/frame-filter.ts";

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

interface Frame {
  readonly type: number;
  readonly id: number;
  readonly length: number;
}

/** In a header block, the payload's bytes are :path fields. */
function bytesOf({ type, id, length }: Frame): Buffer {
  const frame = Buffer.alloc(9 + length, 4);
  frame.writeUIntBE(length, 0, 3);
  frame[3] = type;
  frame.writeUInt32BE(id, 5);
  return frame;
}

test("the etcd API's HTTP/2 filter passes frames without an :authority unchanged, however bytes are split", async () => {
  const frame = fc.record({ type: fc.constantFrom(0, 1, 3), id: fc.nat(), length: fc.constantFrom(0, 4, 5, 300) });
  const sizes = fc.array(fc.oneof(fc.nat(14), fc.nat(700)), { maxLength: 60, size: "max" });
  await fc.assert(
    fc.property(fc.array(frame, { maxLength: 30, size: "max" }), sizes, (frames, chunkSizes) => {
      const filter = new FrameFilter();
      const sent = Buffer.concat([PREFACE, ...frames.map(bytesOf)]);
      let at = 0;
      const kept = [...chunkSizes, sent.length].map((size) => {
        at += size;
        return filter.push(sent.subarray(at - size, at));
      });
      expect(Buffer.concat(kept).toString("hex")).toBe(sent.toString("hex"));
    }),
  );
});
