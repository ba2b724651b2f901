/**
 * The frames that are encoded as FETCH_LINKS and LINKS (protocol section 2). Released clients and gateways rely on
 * these bytes.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import { FRAME_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import {
  encodeAddresses,
  encodeFetchLinks,
  encodeLeader,
  encodeLinks,
  encodeNotice,
  encodePong,
  encodeSignal,
  type SignalAnswer,
} from "../../../../protocol/gateway/capabilities.ts";
import { decodeClientFrame, decodeGatewayFrame } from "../../../../protocol/gateway/client-frames.ts";

test.each([
  ["ASK_ADDRESSES", "ffffffff"],
  ["ASK_LEADER", "fffffffe"],
  ["CAN_LARGE_ANSWERS", "fffffffc"],
  ["CAN_GCM", "fffffffb"],
  ["PING", "fffffffa"],
  ["BLIND_PING", "fffffff9"],
  ["CAN_LARGE_VALUES", "fffffff0"],
  ["ASK_CAPABILITIES", "ffffffef"],
] as const)("the client control frame %s keeps its wire code 0x%s", (type, number) => {
  expect(hex(encodeSignal(type))).toBe(`13${number}`);
  expect(decodeClientFrame(encodeSignal(type))).toEqual({ type });
});

const HINT = { view: 1, regency: 2, collects: true, direct: false, full: false };

test.each<[string, string, Uint8Array, SignalAnswer]>([
  [
    "list of replica addresses",
    "04ffffffff010000000107",
    encodeAddresses(Uint8Array.of(7)),
    { type: "ADDRESSES", list: Buffer.of(7) },
  ],
  [
    "hint about the current leader",
    "04fffffffe0100000009000000010000000201",
    encodeLeader(HINT),
    { type: "LEADER", hint: HINT },
  ],
  ["reply to PING", "04fffffffa010000000101", encodePong("PING", true), { type: "PONG", serves: true }],
  ["reply to BLIND_PING", "04fffffff9010000000100", encodePong("BLIND_PING", false), { type: "PONG", serves: false }],
  [
    "announcement of a large frame",
    "04fffffff8010000000400004001",
    encodeNotice(0x4001),
    { type: "NOTICE", frameBytes: 0x4001 },
  ],
  [
    "announcement of an oversized frame",
    "04fffffff80100000004ffffffff",
    encodeNotice(0xffff_ffff),
    { type: "NOTICE", frameBytes: FRAME_BYTES_MAX },
  ],
])("the client gateway's %s encodes to the released wire bytes and decodes correctly", (_, bytes, frame, answer) => {
  expect(hex(frame)).toBe(bytes);
  expect(decodeGatewayFrame(frame)).toEqual(answer);
});

test.each([0, 0xffff_fffd])(
  "a request for the membership changes since view %i, and its reply, are not mistaken for control frames",
  (fromView) => {
    expect(decodeClientFrame(encodeFetchLinks(fromView))).toEqual({ type: "FETCH_LINKS", fromView });
    expect(decodeGatewayFrame(encodeLinks(fromView, []))).toEqual({ type: "LINKS", fromView, links: [] });
  },
);

test("the gateway's leader hint for clients round-trips, and decodes to null if its length is wrong", async () => {
  const hints = fc.record({
    view: fc.nat(),
    regency: fc.nat(),
    collects: fc.boolean(),
    direct: fc.boolean(),
    full: fc.boolean(),
  });
  await fc.assert(
    fc.property(hints, (hint) => {
      expect(decodeGatewayFrame(encodeLeader(hint))).toEqual({ type: "LEADER", hint });
    }),
  );
  for (const length of [0, 8, 10]) {
    const frame = encodeLinks(0xffff_fffe, [new Uint8Array(length)]);
    expect(decodeGatewayFrame(frame)).toEqual({ type: "LEADER", hint: null });
  }
});
