// Tier: slow-unit
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import { FRAME_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { FrameCipher, GCM_MARK, type GcmSupport } from "../../../../protocol/crypto/frame-cipher.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { PIECE_BYTES } from "../../../../protocol/crypto/pieces.ts";
import {
  FRAME_MESSAGES_MAX,
  FrameSplitter,
  type LinkFaultCode,
  MESSAGE_BYTES_MAX,
  packMessages,
  unpackMessages,
} from "../../../../server/network/links/frames.ts";

const key = new Uint8Array(32).fill(1);
const otherKey = new Uint8Array(32).fill(2);

/** Both directions have the same keys, so each of these ciphers opens what another one seals. */
const encrypting = (gcm: GcmSupport, secret = key) =>
  FrameCipher.encrypting(nodeCrypto, { send: secret, receive: secret }, gcm);
const withCtr = (secret = key) => encrypting("unknown", secret);

function sealed(payload: Uint8Array): Buffer {
  const frame = Buffer.concat([Buffer.alloc(4), withCtr().seal(payload)]);
  frame.writeUInt32BE(frame.length - 4);
  return frame;
}

/** A receiving end: what it got, and the fault that ended it. */
function receiver(secret = key, bytesMax = FRAME_BYTES_MAX) {
  const splitter = new FrameSplitter(bytesMax);
  const opener = withCtr(secret);
  const got: Buffer[] = [];
  let fault: LinkFaultCode | null = null;
  return {
    got,
    push(chunk: Uint8Array): LinkFaultCode | null {
      fault ??= splitter.push(chunk, (body) =>
        unpackMessages(opener, body, (message) => {
          got.push(Buffer.from(message));
          return true;
        }),
      );
      return fault;
    },
  };
}

const messages = fc.array(fc.uint8Array({ maxLength: 300 }), { minLength: 1, maxLength: 20 });

describe("frames between replicas", () => {
  test("decode to the original messages however the byte stream is split", async () => {
    await fc.assert(
      fc.property(
        fc.array(messages, { minLength: 1, maxLength: 5 }),
        fc.iterator(fc.nat(700), { minLength: Number.POSITIVE_INFINITY }),
        (groups, cuts) => {
          const sealer = withCtr();
          const stream = Buffer.concat(groups.flatMap((group) => packMessages(sealer, group)));
          const end = receiver();
          for (let at = 0; at < stream.length;) {
            const next = Math.min(stream.length, at + 1 + (cuts.next().value as number));
            expect(end.push(stream.subarray(at, next))).toBeNull();
            at = next;
          }
          expect(end.got).toEqual(groups.flat().map((message) => Buffer.from(message)));
        },
      ),
      { numRuns: 200 },
    );
  });

  test.each([
    ["with AES-GCM", "yes"],
    ["with AES-CTR", "unknown"],
  ] as const)("keep their length, hide their messages and cannot be replayed when encrypted %s", (_, gcm) => {
    const large = Buffer.alloc(70_000, "secret");
    const groups = [
      [Buffer.from("secret")],
      [Buffer.from("one"), large, Buffer.from("two")],
      [large],
      [large.subarray(0, 2_000)],
    ];
    const [sealer, opener] = [encrypting(gcm), encrypting(gcm)];
    const got: Buffer[] = [];
    for (const group of groups) {
      const stream = Buffer.concat(packMessages(sealer, group));
      expect(stream.length).toBe(Buffer.concat(packMessages(withCtr(), group)).length);
      expect(stream.includes("secret")).toBe(false);
      expect(stream[20]).toBe(gcm === "yes" && group !== groups[0] ? GCM_MARK : 0);
      const open = (body: Uint8Array) => unpackMessages(opener, body, (message) => got.push(Buffer.from(message)) > 0);
      expect(new FrameSplitter(FRAME_BYTES_MAX).push(stream, open)).toBeNull();
      expect(new FrameSplitter(FRAME_BYTES_MAX).push(stream, open)).toBe("LINK_COUNTER");
    }
    expect(got.map((message) => message.toString("latin1"))).toEqual(
      groups.flat().map((message) => message.toString("latin1")),
    );
  });

  test("carry a large message intact when AES-GCM encrypts it in several pieces", () => {
    const messages = [Buffer.from("one"), Buffer.alloc(2 * PIECE_BYTES + 1, "seven b")];
    const stream = Buffer.concat(packMessages(encrypting("yes"), messages));
    const opener = encrypting("yes");
    const got: Uint8Array[] = [];
    const open = (body: Uint8Array) => unpackMessages(opener, body, (message) => got.push(message) > 0);
    expect(new FrameSplitter(FRAME_BYTES_MAX).push(stream, open)).toBeNull();
    expect(messages.map((message, index) => message.equals(got[index] as Uint8Array))).toEqual([true, true]);
  });

  test.each([
    ["encrypted with AES-GCM", encrypting("yes"), "a46cf8a0928ab23198b1c5e798cbaecb"],
    ["encrypted with AES-CTR", encrypting("unknown"), "cccb6221bb95ee3a36507e9edb4ff80e"],
  ])("are byte-identical to those of released versions when %s", (_name, cipher, digest) => {
    const all = [1, 1_023, 1_024, 20_000, 300_000, 5].map((bytes) => new Uint8Array(bytes).fill(7));
    const parts = [...all.map((one) => [one]), all].flatMap((group) => packMessages(cipher, group));
    expect(hex(nodeCrypto.sha256(Buffer.concat(parts))).slice(0, 32)).toBe(digest);
  });

  test("decode correctly if they arrive one byte at a time", () => {
    const stream = Buffer.concat(packMessages(withCtr(), [Buffer.from("a"), Buffer.from("bc")]));
    const end = receiver();
    for (const byte of stream) expect(end.push(Uint8Array.of(byte))).toBeNull();
    expect(end.got.map(String)).toEqual(["a", "bc"]);
  });

  test("made of random bytes deliver nothing and never throw", async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 10 }), (chunks) => {
        const end = receiver();
        for (const chunk of chunks) end.push(chunk);
        expect(end.got).toEqual([]);
      }),
      { numRuns: 500 },
    );
  });

  test("with a random body are rejected with a fault code", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (body) => {
        const opener = withCtr();
        const fault = unpackMessages(opener, body, () => expect.unreachable());
        expect(["LINK_LENGTH", "LINK_COUNTER", "LINK_MAC"]).toContain(fault);
      }),
      { numRuns: 500 },
    );
  });

  test("with any single flipped bit deliver no message", () => {
    const sealed = Buffer.concat(packMessages(withCtr(), [Buffer.from("hello world")]));
    for (let bit = 0; bit < sealed.length * 8; bit++) {
      const changed = Buffer.from(sealed);
      changed[bit >> 3] = (changed[bit >> 3] as number) ^ (1 << (bit & 7));
      const end = receiver();
      end.push(changed);
      const fault = end.push(new Uint8Array(2 * 8192));
      expect(end.got).toEqual([]);
      // A longer length waits for more bytes: only a length that grew within the limit gives no fault at once.
      if (bit >= 32) expect(fault, `bit ${bit}`).not.toBeNull();
    }
  });

  test.each<[string, (frames: Uint8Array[]) => Uint8Array[], LinkFaultCode]>([
    ["one is repeated", ([a = new Uint8Array()]) => [a, a], "LINK_COUNTER"],
    ["one is lost", ([, b = new Uint8Array()]) => [b], "LINK_COUNTER"],
    ["two are swapped", ([a = new Uint8Array(), b = new Uint8Array()]) => [b, a], "LINK_COUNTER"],
  ])("are rejected with LINK_COUNTER if %s", (_name, change, code) => {
    const sealer = withCtr();
    const frames = [...packMessages(sealer, [Buffer.from("one")]), ...packMessages(sealer, [Buffer.from("two")])];
    const end = receiver();
    expect(end.push(Buffer.concat(change(frames)))).toBe(code);
    expect(end.got.length).toBeLessThan(2);
  });

  test("with a MAC under another key are rejected with LINK_MAC", () => {
    const [frame = new Uint8Array()] = packMessages(withCtr(otherKey), [Buffer.from("x")]);
    expect(receiver().push(frame)).toBe("LINK_MAC");
  });

  test("above the size limit are rejected from the length prefix alone", () => {
    const header = Buffer.alloc(4);
    header.writeUInt32BE(FRAME_BYTES_MAX + 1);
    expect(receiver().push(header)).toBe("LINK_LENGTH");
    header.writeUInt32BE(0xffff_ffff);
    expect(receiver().push(header)).toBe("LINK_LENGTH");
    const end = receiver(key, 100);
    expect(end.push(Uint8Array.of(0, 0, 0))).toBeNull();
    expect(end.push(Uint8Array.of(101))).toBe("LINK_LENGTH");
  });

  test("with a valid MAC but inconsistent message lengths are rejected", () => {
    const forged = sealed(Uint8Array.of(0, 0, 0, 200, 1, 2, 3, 4));
    const end = receiver();
    expect(end.push(forged)).toBe("LINK_LENGTH");
    expect(end.got).toEqual([]);
  });

  test("with too many messages are rejected", () => {
    const count = FRAME_MESSAGES_MAX + 1;
    const frame = sealed(new Uint8Array(4 * count));
    const end = receiver();
    expect(end.push(frame)).toBe("LINK_LENGTH");
    expect(end.got.length).toBe(FRAME_MESSAGES_MAX);
  });

  test("are split when they would exceed the maximum size or message count", () => {
    const sealer = withCtr();
    const largest = new Uint8Array(MESSAGE_BYTES_MAX);
    const frames = packMessages(sealer, [largest, Buffer.from("x"), largest]);
    const largestFrame = [4 + FRAME_BYTES_MAX - MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX];
    expect(frames.map((frame) => frame.length)).toEqual([...largestFrame, 4 + 24 + 5, ...largestFrame]);
    const end = receiver();
    for (const frame of frames) expect(end.push(frame)).toBeNull();
    expect(end.got.map((message) => message.length)).toEqual([largest.length, 1, largest.length]);
    const many = packMessages(sealer, new Array<Uint8Array>(2 * FRAME_MESSAGES_MAX + 1).fill(new Uint8Array(0)));
    expect(many.length).toBe(3);
    for (const frame of many) expect(end.push(frame)).toBeNull();
    expect(packMessages(sealer, [])).toEqual([]);
  });

  test("carry large messages as parts of their own, and keep the message order", () => {
    const messages = [Buffer.from("a"), Buffer.alloc(20_000, "b"), Buffer.from("c"), Buffer.alloc(16_384, "d")];
    const parts = packMessages(withCtr(), messages);
    expect(parts.length).toBe(4);
    expect([parts[1]?.length, parts[3]?.length]).toEqual([20_000, 16_384]);
    const end = receiver();
    expect(end.push(Buffer.concat(parts))).toBeNull();
    expect(end.got.map((message) => Buffer.from(message))).toEqual(messages);
  });

  test("are decoded without copying if they arrive in a single socket read", () => {
    const chunk = Buffer.concat(packMessages(withCtr(), [Buffer.from("abc")]));
    const opener = withCtr();
    let view: Uint8Array | null = null;
    new FrameSplitter(FRAME_BYTES_MAX).push(chunk, (body) =>
      unpackMessages(opener, body, (message) => {
        view = message;
        return true;
      }),
    );
    expect((view as Uint8Array | null)?.buffer).toBe(chunk.buffer);
  });
});
