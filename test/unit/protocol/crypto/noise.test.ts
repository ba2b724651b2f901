/** The handshakes of protocol/crypto/noise.ts (protocol section 2, "Encryption"). */
import { readFileSync } from "node:fs";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { concat, EMPTY, fromHex, hex, sameBytes, utf8 } from "../../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../../protocol/crypto/contract.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import {
  NOISE_KK,
  NOISE_NK,
  NoiseHandshake,
  type NoisePattern,
  noiseNonce,
} from "../../../../protocol/crypto/noise.ts";
import { portableCrypto } from "../../../../protocol/crypto/portable.ts";
import { publicData } from "../../../support/public-data.ts";

const VECTORS = publicData("noise/vectors.json");

/** Patterns that Quorate does not use. They cover more paths through the same code. */
const NN: NoisePattern = {
  name: "NN",
  knownBefore: { initiator: false, responder: false },
  messages: [["e"], ["e", "ee"]],
};
const KN: NoisePattern = {
  name: "KN",
  knownBefore: { initiator: true, responder: false },
  messages: [["e"], ["e", "ee", "se"]],
};

interface Vector {
  readonly protocol_name: string;
  readonly init_prologue: string;
  readonly init_static?: string;
  readonly init_ephemeral: string;
  readonly resp_static?: string;
  readonly resp_ephemeral: string;
  readonly messages: readonly { readonly payload: string; readonly ciphertext: string }[];
}

function vectorOf(name: string): Vector {
  const { vectors } = JSON.parse(readFileSync(VECTORS.path, "utf8")) as { vectors: Vector[] };
  const found = vectors.find((vector) => vector.protocol_name === `Noise_${name}_25519_AESGCM_SHA256`);
  if (!found) throw new Error(`no vector of ${name}`);
  return found;
}

describe.each<[string, Crypto]>([
  ["Node.js", nodeCrypto],
  ["browser", portableCrypto],
])("the Noise handshake on the %s crypto backend", (_name, crypto) => {
  const keysOf = (secret?: string) => {
    const boxSecret = secret ? fromHex(secret) : new Uint8Array(32).fill(1);
    return { boxSecret, boxKey: crypto.boxKeyOf(boxSecret) };
  };

  test.skipIf(VECTORS.missing).each([NOISE_KK, NOISE_NK, NN, KN])(
    `matches the published test vector for pattern $name${VECTORS.skipped}`,
    (pattern) => {
      const vector = vectorOf(pattern.name);
      const prologue = fromHex(vector.init_prologue);
      const [one, other] = [keysOf(vector.init_static), keysOf(vector.resp_static)];
      const { initiator: oneKnown, responder: otherKnown } = pattern.knownBefore;
      const [ephemeral, theirEphemeral] = [fromHex(vector.init_ephemeral), fromHex(vector.resp_ephemeral)];
      const ends = [
        { initiator: true, own: one, ephemeral, ...(otherKnown ? { theirs: other.boxKey } : {}) },
        { initiator: false, own: other, ephemeral: theirEphemeral, ...(oneKnown ? { theirs: one.boxKey } : {}) },
      ].map((end) => new NoiseHandshake(crypto, { pattern, prologue, ...end }));
      const [initiator, responder] = ends as [NoiseHandshake, NoiseHandshake];

      const handshakeLength = pattern.messages.length;
      vector.messages.slice(0, handshakeLength).forEach(({ payload, ciphertext }, at) => {
        const [from, to] = at % 2 === 0 ? [initiator, responder] : [responder, initiator];
        expect(hex(from.write(fromHex(payload)))).toBe(ciphertext);
        expect(hex(to.read(fromHex(ciphertext)) ?? EMPTY)).toBe(payload);
      });
      const [mine, theirs] = [initiator.keys(), responder.keys()];
      expect([mine.send, mine.receive]).toEqual([theirs.receive, theirs.send]);
      // The remaining messages alternate between the two ends and are encrypted with the transport keys.
      vector.messages.slice(handshakeLength).forEach(({ payload, ciphertext }, at) => {
        const key = (at + handshakeLength) % 2 === 0 ? mine.send : mine.receive;
        const used = { key, nonce: noiseNonce(Math.floor(at / 2)), covers: EMPTY };
        expect(hex(crypto.seal(used, fromHex(payload)))).toBe(ciphertext);
      });
    },
  );
});

describe.each([NOISE_KK, NOISE_NK])("the Noise handshake with pattern $name", (pattern) => {
  const [alice, bob, eve] = [newIdentity(nodeCrypto), newIdentity(nodeCrypto), newIdentity(nodeCrypto)];
  const { initiator: known } = pattern.knownBefore;
  const start = (prologue = utf8("same"), theirs = bob, own = alice) =>
    new NoiseHandshake(nodeCrypto, { pattern, initiator: true, prologue, own, theirs: theirs.boxKey });
  const answer = (prologue = utf8("same")) =>
    new NoiseHandshake(nodeCrypto, {
      pattern,
      initiator: false,
      prologue,
      own: bob,
      ...(known ? { theirs: alice.boxKey } : {}),
    });

  test("gives both ends matching keys, which differ in every handshake", () => {
    const keys = [1, 2].map(() => {
      const [one, other] = [start(), answer()];
      expect(other.read(one.write(utf8("hello")))).toEqual(Buffer.from("hello"));
      expect(one.read(other.write(EMPTY))).toEqual(Buffer.alloc(0));
      expect(one.keys().send).toEqual(other.keys().receive);
      expect(one.keys().send).not.toEqual(one.keys().receive);
      return hex(one.keys().send);
    });
    expect(keys[0]).not.toBe(keys[1]);
  });

  test("has forward secrecy: the static keys alone cannot decrypt the response", () => {
    const isStatic = (key: Uint8Array): boolean =>
      [alice, bob].some(({ boxSecret, boxKey }) => sameBytes(key, boxSecret) || sameBytes(key, boxKey));
    const withStaticKeys: Crypto = {
      ...nodeCrypto,
      agree: (secret, key) =>
        isStatic(secret) || isStatic(key) ? nodeCrypto.agree(secret, key) : new Uint8Array(32).fill(1),
    };
    const options = { pattern, initiator: true, prologue: utf8("same"), own: alice, theirs: bob.boxKey };
    const [one, other] = [new NoiseHandshake(withStaticKeys, options), answer()];
    expect(other.read(one.write(EMPTY))).not.toBeNull();
    expect(one.read(other.write(EMPTY))).toBeNull();
  });

  test("fails with a different prologue, the wrong responder key or a replayed response", () => {
    const first = start().write(EMPTY);
    expect(answer(utf8("other")).read(first)).toBeNull();
    expect(answer().read(start(utf8("same"), eve).write(EMPTY))).toBeNull();
    const [one, earlier] = [start(), answer()];
    expect(earlier.read(first)).not.toBeNull();
    one.write(EMPTY);
    expect(one.read(earlier.write(EMPTY))).toBeNull(); // the answer to an earlier handshake
  });

  test(`${known ? "rejects an initiator with the wrong" : "accepts an initiator with any"} static key`, () => {
    const payload = answer().read(start(utf8("same"), bob, eve).write(EMPTY));
    expect(payload === null).toBe(known);
  });

  test("rejects changed, truncated, extended and random messages without throwing", async () => {
    await fc.assert(
      fc.property(
        fc.nat(),
        fc.integer({ min: 1, max: 255 }),
        fc.uint8Array({ maxLength: 120 }),
        (at, change, noise) => {
          const one = start();
          const first = one.write(utf8("payload"));
          const changed = Uint8Array.from(first);
          changed[at % first.length] = (changed[at % first.length] as number) ^ change;
          const cut = first.subarray(0, at % first.length);
          // X25519 ignores the highest bit of a public key, but the hash covers it.
          for (const wrong of [changed, cut, concat([first, Uint8Array.of(change)]), noise]) {
            expect(answer().read(wrong)).toBeNull();
          }
          expect(one.read(noise)).toBeNull();
        },
      ),
      { numRuns: 15 },
    );
    expect(answer().read(new Uint8Array(96))).toBeNull(); // an ephemeral key of small order
  });
});

test("the Node.js and browser crypto backends produce the same cipher key stream for any frame lengths", async () => {
  const length = fc.oneof({ arbitrary: fc.nat(600), weight: 9 }, { arbitrary: fc.nat(5_000), weight: 1 });
  await fc.assert(
    fc.property(fc.array(length, { minLength: 40, maxLength: 80 }), (lengths) => {
      const key = new Uint8Array(32).fill(5);
      const pieces = lengths.map((bytes) => nodeCrypto.random(bytes));
      const encrypted = Buffer.concat(pieces.map(nodeCrypto.keyStream(key)));
      expect(encrypted.equals(portableCrypto.keyStream(key)(concat(pieces)))).toBe(true);
    }),
    { numRuns: 30 },
  );
});
