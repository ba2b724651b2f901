/** The frames of uploads and progress reports (protocol/gateway/large-requests.ts). */
import { expect, test } from "vitest";
import { CLIENT_FRAME_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { decodeClientFrame, decodeGatewayFrame } from "../../../../protocol/gateway/client-frames.ts";
import { encodeGrant, encodeProgress, encodeUpload } from "../../../../protocol/gateway/large-requests.ts";

const UPLOAD = { sequence: 7, frameBytes: CLIENT_FRAME_BYTES_MAX };
const GRANT = { sequence: 7, open: true };
const PROGRESS = { sequence: 7, place: "queued", movedMsAgo: 12, decidedMsAgo: 3_400 } as const;

test.each([
  ["UPLOAD", encodeUpload(UPLOAD), decodeClientFrame, UPLOAD],
  ["GRANT", encodeGrant(GRANT), decodeGatewayFrame, GRANT],
  ["PROGRESS", encodeProgress(PROGRESS), decodeGatewayFrame, PROGRESS],
])(
  "the %s frame for large client requests round-trips, and is rejected if it is one byte too long or too short",
  (type, bytes, decode, fields) => {
    expect(decode(bytes)).toEqual({ type, ...fields });
    for (const wrong of [bytes.subarray(0, -1), Uint8Array.of(...bytes, 0)])
      expect(decode(wrong)).toHaveProperty("code");
  },
);

test("the client frame decoder rejects an UPLOAD that announces more than the maximum frame size", () => {
  const bytes = encodeUpload({ sequence: 1, frameBytes: CLIENT_FRAME_BYTES_MAX + 1 });
  expect(decodeClientFrame(bytes)).toMatchObject({ code: "REQUEST_TOO_LARGE" });
});

test("a PROGRESS frame encodes an infinite time since the last progress as the largest 32-bit value", () => {
  const bytes = encodeProgress({ ...PROGRESS, movedMsAgo: Number.POSITIVE_INFINITY });
  expect(decodeGatewayFrame(bytes)).toMatchObject({ movedMsAgo: 0xffff_ffff });
});
