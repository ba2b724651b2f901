/** Reading the WebSocket frames of a server (client/transports/websocket-frames.ts), however they are divided and whatever they contain. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { FrameReader, OPCODES } from "../../../../client/transports/websocket-frames.ts";
import { hex } from "../../../../protocol/base/bytes.ts";
import { searched } from "../../../long.ts";
import { serverFrame } from "./server-frame.ts";

const { BINARY, CONTINUATION, PING, CLOSE } = OPCODES;

/** Gives the bytes to a reader in parts of these sizes. All parts use the same buffer, as the reads of a socket do. */
function readAll(bytes: Uint8Array, sizes: readonly number[], bytesMax = 200_000) {
  const kept: [number, Uint8Array][] = [];
  const reader = new FrameReader(bytesMax, (opcode, payload) => kept.push([opcode, payload]));
  const shared = new Uint8Array(100_001).subarray(1);
  let fault: string | null = null;
  for (let at = 0, turn = 0; at < bytes.length && fault === null; turn++) {
    const part = bytes.subarray(at, at + (sizes[turn % sizes.length] ?? 1));
    shared.set(part);
    fault = reader.read(shared, part.length);
    shared.fill(0xff, 0, part.length);
    at += part.length;
  }
  return { fault, messages: kept.map(([opcode, payload]) => [opcode, Buffer.from(payload).toString("hex")]) };
}

const sizes = fc.array(fc.constantFrom(1, 2, 3, 9, 130, 100_000), { minLength: 1, maxLength: 4 });

test("messages, fragments and pings between fragments arrive unchanged", () => {
  const fragment = fc
    .tuple(fc.constantFrom(0, 1, 125, 126, 127, 65_535, 65_536), fc.uint8Array({ minLength: 1, maxLength: 7 }))
    .map(([length, pattern]) => Buffer.alloc(length, pattern));
  const messages = fc.array(fc.array(fragment, { minLength: 1, maxLength: 3 }), { maxLength: 3 });
  const property = fc.property(messages, sizes, (sent, cuts) => {
    const frames: Uint8Array[] = [];
    const expected: [number, string][] = [];
    for (const fragments of sent) {
      for (const [at, bytes] of fragments.entries()) {
        frames.push(serverFrame(PING, Uint8Array.of(at)));
        expected.push([PING, hex(Uint8Array.of(at))]);
        frames.push(serverFrame(at === 0 ? BINARY : CONTINUATION, bytes, at === fragments.length - 1));
      }
      expected.push([BINARY, Buffer.concat(fragments).toString("hex")]);
    }
    expect(readAll(Buffer.concat(frames), cuts)).toEqual({ fault: null, messages: expected });
  });
  fc.assert(property, { numRuns: searched(50) });
});

test("any bytes give the same result however they are divided", () => {
  const byte = fc.oneof(fc.constantFrom(0, 1, 2, 0x80, 0x82, 0x89, 126, 127), fc.nat(255));
  const property = fc.property(fc.array(byte, { maxLength: 40 }), sizes, (numbers, cuts) => {
    const bytes = Uint8Array.from(numbers);
    expect(readAll(bytes, cuts)).toEqual(readAll(bytes, [100]));
  });
  fc.assert(property, { numRuns: searched(300) });
});

const some = (length: number): Uint8Array => new Uint8Array(length);

test.each<[string, Uint8Array[]]>([
  ["reserved bits must be clear", [Uint8Array.of(0xc2, 0)]],
  ["MASK must be clear", [Uint8Array.of(0x82, 0x80, 0, 0, 0, 0)]],
  ["invalid opcode 3", [serverFrame(3, some(0))]],
  ["invalid opcode 11", [serverFrame(11, some(0))]],
  ["invalid opcode 0", [serverFrame(CONTINUATION, some(1))]],
  ["invalid opcode 2", [serverFrame(BINARY, some(1), false), serverFrame(BINARY, some(1))]],
  ["FIN must be set", [serverFrame(PING, some(0), false)]],
  ["invalid payload length 126", [serverFrame(PING, some(126))]],
  ["invalid payload length 1", [serverFrame(CLOSE, some(1))]],
  ["Max payload size exceeded", [serverFrame(BINARY, some(1_001)).subarray(0, 4)]],
  ["Max payload size exceeded", [Uint8Array.of(0x82, 127, 255, 255, 255, 255, 255, 255, 255, 255)]],
  ["Max payload size exceeded", [serverFrame(BINARY, some(1_000), false), serverFrame(CONTINUATION, some(1))]],
])("a bad frame is reported after the messages before it: %s", (text, frames) => {
  const bytes = Buffer.concat([serverFrame(BINARY, some(1_000)), ...frames]);
  const messages = [[BINARY, hex(some(1_000))]];
  expect(readAll(bytes, [7], 1_000)).toEqual({ fault: expect.stringContaining(text), messages });
});
