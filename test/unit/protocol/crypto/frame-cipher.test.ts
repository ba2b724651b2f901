/** The frames of a connection after its handshake (protocol section 2, "Encryption", rule 2). */

import { expect, test } from "vitest";
import { concat, hex } from "../../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../../protocol/crypto/contract.ts";
import { FrameCipher, GCM_BYTES_MIN, GCM_MARK, payloadOf } from "../../../../protocol/crypto/frame-cipher.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { PIECE_BYTES } from "../../../../protocol/crypto/pieces.ts";
import { portableCrypto } from "../../../../protocol/crypto/portable.ts";

const SHORT = new Uint8Array(GCM_BYTES_MIN - 1).fill(1);
const LONG = new Uint8Array(GCM_BYTES_MIN).fill(2);
const MARK_AT = 16;

function ends(crypto: Crypto = nodeCrypto) {
  const [one, other] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
  return {
    client: FrameCipher.encrypting(crypto, { send: one, receive: other }, "unknown"),
    gateway: FrameCipher.encrypting(nodeCrypto, { send: other, receive: one }, "unknown"),
  };
}

/** Passes the frames from one end to the other, and returns for each one whether it used AES-GCM. */
function passed(from: FrameCipher, to: FrameCipher, frames: readonly Uint8Array[]): boolean[] {
  return frames.map((frame) => {
    const sealed = from.seal(frame);
    expect(hex(payloadOf(to.open(sealed)) ?? "wrong")).toBe(hex(frame));
    return sealed[MARK_AT] === GCM_MARK;
  });
}

test.each([
  ["Node.js", nodeCrypto],
  ["a browser", portableCrypto],
])(
  "a client in %s and its gateway encrypt long frames with AES-GCM only once the other end has shown support for it",
  (_name, crypto) => {
    const { client, gateway } = ends(crypto);
    expect(passed(client, gateway, [LONG, SHORT])).toEqual([false, false]);
    expect(passed(gateway, client, [LONG, SHORT])).toEqual([false, false]);
    gateway.acceptGcm();
    expect(passed(client, gateway, [LONG])).toEqual([false]);
    expect(passed(gateway, client, [SHORT, SHORT, LONG, SHORT])).toEqual([true, false, true, false]);
    expect(passed(client, gateway, [SHORT, LONG, SHORT, LONG])).toEqual([false, true, false, true]);
  },
);

test.each([
  ["without", false, "2f2c6774499382d6018b9798ec589df8"],
  ["with", true, "fec93ff6f327be72b5128ed0ec46d551"],
])("frame encryption %s AES-GCM produces the same bytes as released clients and gateways", (_, gcm, digest) => {
  for (const crypto of [nodeCrypto, portableCrypto]) {
    const { client } = ends(crypto);
    if (gcm) client.acceptGcm();
    const frames = [1, 1_023, 1_024, 20_000, 300_000, 5].map((bytes) => client.seal(new Uint8Array(bytes).fill(7)));
    expect(hex(nodeCrypto.sha256(concat(frames))).slice(0, 32)).toBe(digest);
  }
});

test("a large frame that AES-GCM encrypts in several chunks decrypts intact", () => {
  const { client, gateway } = ends();
  gateway.acceptGcm();
  const frame = Uint8Array.from({ length: 2 * PIECE_BYTES + 1 }, (_, index) => index % 251);
  expect(passed(gateway, client, [frame, LONG])).toEqual([true, true]);
});

test("frame encryption never reuses an AES-GCM nonce on a connection", () => {
  const { gateway } = ends();
  gateway.acceptGcm();
  const encrypted = Array.from({ length: 300 }, () => hex(gateway.seal(LONG).subarray(-16)));
  expect(new Set(encrypted).size).toBe(300);
});

test("frame decryption rejects a frame with a changed MAC, cipher marker, counter or payload", () => {
  for (const frame of [SHORT, LONG]) {
    for (const at of [0, 15, MARK_AT, 17, 23, 24, 1_000]) {
      const { client, gateway } = ends();
      gateway.acceptGcm();
      passed(gateway, client, [SHORT]);
      const changed = client.seal(frame).map((byte, index) => (index === at ? byte ^ GCM_MARK : byte));
      expect(gateway.open(changed)).toBe(at > MARK_AT && at < 24 ? "COUNTER" : "MAC");
    }
  }
});
