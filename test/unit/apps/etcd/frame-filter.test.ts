import * as fc from "fast-check";
import { expect, test } from "vitest";
import { FrameFilter } from "../../../../apps/etcd/frame-filter.ts";

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

interface Frame {
  readonly type: number;
  readonly id: number;
  readonly length: number;
}

/** The payload is filled with the RST_STREAM type byte. */
function bytesOf({ type, id, length }: Frame): Buffer {
  const frame = Buffer.alloc(9 + length, 3);
  frame.writeUIntBE(length, 0, 3);
  frame[3] = type;
  frame.writeUInt32BE(id, 5);
  return frame;
}

test("the etcd API's HTTP/2 filter removes and reports exactly the valid RST_STREAM frames, however bytes are split", async () => {
  const frame = fc.record({ type: fc.constantFrom(0, 1, 3), id: fc.nat(), length: fc.constantFrom(0, 4, 5, 300) });
  const sizes = fc.array(fc.oneof(fc.nat(14), fc.nat(700)), { maxLength: 60, size: "max" });
  const isReset = ({ type, length }: Frame): boolean => type === 3 && length === 4;
  await fc.assert(
    fc.property(fc.array(frame, { maxLength: 30, size: "max" }), sizes, (frames, chunkSizes) => {
      const resets: number[] = [];
      const filter = new FrameFilter((id) => resets.push(id));
      const sent = Buffer.concat([PREFACE, ...frames.map(bytesOf)]);
      let at = 0;
      const kept = [...chunkSizes, sent.length].map((size) => {
        at += size;
        return filter.push(sent.subarray(at - size, at));
      });
      const others = frames.filter((each) => !isReset(each));
      expect(Buffer.concat(kept).toString("hex")).toBe(
        Buffer.concat([PREFACE, ...others.map(bytesOf)]).toString("hex"),
      );
      expect(resets).toEqual(frames.filter(isReset).map(({ id }) => id));
    }),
  );
});
