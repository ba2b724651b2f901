// Tier: slow-unit
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import * as fc from "fast-check";
import nacl from "tweetnacl";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { bytesOf, fromHex, hex, latin1, prefixEnd, sameBytes } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { type Crypto, equalMacs } from "../../../../protocol/crypto/contract.ts";
import {
  identityFrom,
  keyFileText,
  newIdentity,
  parseKeyFile,
  sharedMacKey,
} from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto, signKeyOf } from "../../../../protocol/crypto/node.ts";
import { PIECE_BYTES, piecesOf } from "../../../../protocol/crypto/pieces.ts";
import { portableCrypto } from "../../../../protocol/crypto/portable.ts";
import { serverCrypto, serverCryptoWith } from "../../../../server/ports/sodium.ts";
import { searched, variants } from "../../../support/soak.ts";

const data = fc.uint8Array({ maxLength: 300 });
const seed = fc.uint8Array({ minLength: 32, maxLength: 32 });

/** The native module that the server package bundles (build/pack-server.ts). */
const SODIUM = join(
  dirname(createRequire(import.meta.url).resolve("sodium-native")),
  `prebuilds/${process.platform}-${process.arch}/sodium-native.node`,
);

/** Checks `crypto` against a second implementation of the contract, the oracle. */
function cryptoContract(name: string, crypto: Crypto, oracle: Crypto): void {
  describe(`the ${name} crypto backend`, () => {
    it("computes the same hashes and MACs as another backend, for short and long messages and keys", async () => {
      await fc.assert(
        fc.property(data, (input) => {
          expect(hex(crypto.sha256(input))).toBe(hex(oracle.sha256(input)));
        }),
      );
      await fc.assert(
        fc.property(fc.uint8Array({ minLength: 1, maxLength: 100 }), data, (secret, input) => {
          expect(hex(crypto.mac(crypto.macKey(secret), input))).toBe(hex(oracle.mac(oracle.macKey(secret), input)));
        }),
      );
      for (const length of [16 * 1024 - 1, 16 * 1024, 16 * 1024 + 1, 100_000]) {
        const input = new Uint8Array(length).fill(3);
        expect(crypto.mac(crypto.macKey(new Uint8Array(32)), input)).toBe(
          oracle.mac(oracle.macKey(new Uint8Array(32)), input),
        );
      }
    });

    it("computes the same MAC again after another MAC key was used", () => {
      const one = crypto.macKey(new Uint8Array(32).fill(1));
      const two = crypto.macKey(new Uint8Array(32).fill(2));
      const first = crypto.mac(one, new Uint8Array(5));
      crypto.mac(two, new Uint8Array(900));
      expect(crypto.mac(one, new Uint8Array(5))).toBe(first);
    });

    it("produces the same Ed25519 signatures as another backend, and rejects a changed signature or message", async () => {
      await fc.assert(
        fc.property(seed, data, fc.nat({ max: 63 }), (secret, input, at) => {
          const { signKey } = identityFrom(secret, secret);
          const signature = crypto.signer(secret)(input);
          expect(hex(signature)).toBe(hex(oracle.signer(secret)(input)));
          expect(crypto.verify(signKey, input, signature)).toBe(true);
          const forged = Uint8Array.from(signature);
          forged[at] = (forged[at] as number) ^ 1;
          expect(crypto.verify(signKey, input, forged)).toBe(false);
          expect(crypto.verify(signKey, new Uint8Array([...input, 0]), signature)).toBe(false);
        }),
        { numRuns: searched(10) },
      );
      expect(crypto.verify(new Uint8Array(31), new Uint8Array(1), new Uint8Array(64))).toBe(false);
      expect(crypto.verify(new Uint8Array(32), new Uint8Array(1), new Uint8Array(63))).toBe(false);
    });

    it("derives the same X25519 secret on both sides, and rejects small-order or wrong-length keys", () => {
      const a = newIdentity(crypto);
      const b = newIdentity(oracle);
      expect(hex(crypto.agree(a.boxSecret, b.boxKey))).toBe(hex(oracle.agree(b.boxSecret, a.boxKey)));
      expect(() => crypto.agree(a.boxSecret, new Uint8Array(32))).toThrow(QuorateError);
      expect(() => crypto.agree(a.boxSecret, new Uint8Array(0))).toThrow();
      expect(() => crypto.agree(new Uint8Array(31), b.boxKey)).toThrow();
    });

    it("computes the same X25519 keys and secrets as another backend, even for non-canonical public keys", async () => {
      await fc.assert(
        fc.property(seed, seed, fc.boolean(), (secret, other, highBit) => {
          const theirs = oracle.boxKeyOf(other);
          expect(hex(crypto.boxKeyOf(other))).toBe(hex(theirs));
          if (highBit) theirs[31] = (theirs[31] as number) | 0x80;
          expect(hex(crypto.agree(secret, theirs))).toBe(hex(oracle.agree(secret, theirs)));
        }),
        { numRuns: searched(30) },
      );
      // The encodings of 1, p and p + 1: points of small order. And 2^255 - 1, which stands for 18.
      const p = [0xed, ...new Array<number>(30).fill(0xff), 0x7f];
      const one = new Uint8Array(32);
      one[0] = 1;
      for (const weak of [one, Uint8Array.from(p), Uint8Array.from([0xee, ...p.slice(1)])]) {
        expect(() => crypto.agree(new Uint8Array(32).fill(7), weak)).toThrow(/small order/);
      }
      const high = new Uint8Array(32).fill(0xff);
      expect(hex(crypto.agree(high, high))).toBe(hex(oracle.agree(high, high)));
    });

    it.each(variants([PIECE_BYTES, PIECE_BYTES + 1], [3 * PIECE_BYTES]))(
      "encrypts and decrypts %i bytes chunk by chunk with AES-GCM, with the same result as another backend",
      (length) => {
        const used = { key: new Uint8Array(32).fill(1), nonce: new Uint8Array(12), covers: new Uint8Array(0) };
        const input = Uint8Array.from({ length }, (_, index) => index % 251);
        const sealed = oracle.seal(used, input);
        const before = latin1(sealed);
        const { parts, tag } = crypto.sealParts(used, piecesOf(input));
        expect(latin1(Buffer.concat([...parts, tag])) === before).toBe(true);
        expect(sameBytes(crypto.unseal(used, sealed) ?? tag, input)).toBe(true);
        expect(latin1(sealed) === before).toBe(true);
        const overwrite = { overwrite: true };
        expect(sameBytes(crypto.unseal(used, Buffer.concat(parts), tag, overwrite) ?? tag, input)).toBe(true);
        const changed = Buffer.concat(parts).map((byte, index) => (index === length - 1 ? byte ^ 1 : byte));
        expect(crypto.unseal(used, changed, tag, overwrite)).toBeNull();
      },
    );

    it("encrypts with AES-GCM like another backend, and rejects tampered ciphertext or associated data", async () => {
      await fc.assert(
        fc.property(seed, data, data, fc.nat(), (key, covers, input, at) => {
          const used = { key, nonce: key.subarray(0, 12), covers };
          const sealed = crypto.seal(used, input);
          expect(hex(sealed)).toBe(hex(oracle.seal(used, input)));
          expect(hex(crypto.unseal(used, sealed) ?? "wrong")).toBe(hex(input));
          const changed = Uint8Array.from(sealed);
          changed[at % sealed.length] = (changed[at % sealed.length] as number) ^ 1;
          for (const wrong of [changed, sealed.subarray(1), sealed.subarray(0, at % sealed.length)]) {
            expect(crypto.unseal(used, wrong)).toBeNull();
          }
          expect(crypto.unseal({ ...used, covers: Uint8Array.of(...covers, 0) }, sealed)).toBeNull();
          const cut = at % (input.length + 1);
          const { parts, tag } = crypto.sealParts(used, [input.subarray(0, cut), input.subarray(cut)]);
          expect(parts.map(({ length }) => length)).toEqual([cut, input.length - cut]);
          expect(hex(Buffer.concat([...parts, tag]))).toBe(hex(sealed));
          expect(hex(crypto.unseal(used, Buffer.concat(parts), tag) ?? "wrong")).toBe(hex(input));
          expect(crypto.unseal(used, changed.subarray(0, -16), changed.subarray(-16))).toBeNull();
        }),
        { numRuns: searched(30) },
      );
    });

    it("derives the X25519 public key from a secret key", () => {
      const { boxSecret, boxKey } = newIdentity(oracle);
      expect(hex(crypto.boxKeyOf(boxSecret))).toBe(hex(boxKey));
    });

    it("derives the same HKDF output as another backend", async () => {
      await fc.assert(
        fc.property(data, data, data, (secret, salt, info) => {
          expect(hex(crypto.hkdf(secret, salt, info, 48))).toBe(hex(oracle.hkdf(secret, salt, info, 48)));
        }),
        { numRuns: searched(30) },
      );
    });
  });
}

cryptoContract("Node.js", nodeCrypto, portableCrypto);
cryptoContract("libsodium", serverCrypto, portableCrypto);
cryptoContract("bundled libsodium", serverCryptoWith(SODIUM), portableCrypto);
cryptoContract("browser", portableCrypto, nodeCrypto);

it.each([
  ["sodium-native", serverCrypto],
  ["the server package", serverCryptoWith(SODIUM)],
])("libsodium from %s verifies signatures without falling back to node:crypto", (_, crypto) => {
  const { signSeed, signKey } = newIdentity(nodeCrypto);
  const slower = vi.spyOn(nodeCrypto, "verify");
  onTestFinished(() => slower.mockRestore());
  const input = new Uint8Array(5);
  expect(crypto.verify(signKey, input, crypto.signer(signSeed)(input))).toBe(true);
  expect(slower).not.toHaveBeenCalled();
});

it("node:crypto derives the same public keys, signatures and shared secrets as the portable backend", () => {
  const { signSeed, signKey, boxSecret, boxKey } = newIdentity(portableCrypto);
  const input = new Uint8Array(5);
  expect(hex(nodeCrypto.boxKeyOf(boxSecret))).toBe(hex(boxKey));
  expect(hex(signKeyOf(signSeed))).toBe(hex(signKey));
  expect(hex(nodeCrypto.signer(signSeed)(input))).toBe(hex(portableCrypto.signer(signSeed)(input)));
  expect(hex(nodeCrypto.agree(boxSecret, boxKey))).toBe(hex(portableCrypto.agree(boxSecret, boxKey)));
});

describe("Ed25519 verification", () => {
  it("rejects a malleated signature (S + L) that tweetnacl accepts", () => {
    const identity = newIdentity(nodeCrypto);
    const input = new Uint8Array([1, 2, 3]);
    const signature = nodeCrypto.signer(identity.signSeed)(input);
    const order = 2n ** 252n + 27742317777372353535851937790883648493n;
    let scalar = 0n;
    for (let index = 63; index >= 32; index--) scalar = scalar * 256n + BigInt(signature[index] as number);
    const malleated = Uint8Array.from(signature);
    let rest = scalar + order;
    for (let index = 32; index < 64; index++) {
      malleated[index] = Number(rest % 256n);
      rest /= 256n;
    }
    expect(nacl.sign.detached.verify(input, malleated, identity.signKey)).toBe(true);
    expect(nodeCrypto.verify(identity.signKey, input, malleated)).toBe(false);
    // A browser that accepted it would follow views that the servers reject.
    expect(portableCrypto.verify(identity.signKey, input, malleated)).toBe(false);
    const order32 = malleated.map((byte, at) => (at < 32 ? byte : Number((order >> BigInt(8 * (at - 32))) % 256n)));
    expect(portableCrypto.verify(identity.signKey, input, order32)).toBe(false);
  });
});

describe("identity key pairs", () => {
  it("give both ends of a connection the same MAC key, which depends on purpose and cluster", () => {
    const mine = newIdentity(nodeCrypto);
    const theirs = newIdentity(nodeCrypto);
    const cluster = nodeCrypto.sha256(new Uint8Array(1));
    const mac = (options: {
      mine: typeof mine;
      theirs: typeof mine;
      purpose: "link" | "connect";
      cluster: string;
    }): string => nodeCrypto.mac(sharedMacKey(nodeCrypto, options), new Uint8Array(3));
    const base = { mine, theirs, purpose: "link" as const, cluster };
    expect(mac({ ...base, mine: theirs, theirs: mine })).toBe(mac(base));
    expect(mac({ ...base, purpose: "connect" })).not.toBe(mac(base));
    expect(mac({ ...base, cluster: nodeCrypto.sha256(new Uint8Array(2)) })).not.toBe(mac(base));
  });

  it("load from a generated key file, while a damaged file gives an error that names it", () => {
    const identity = newIdentity(nodeCrypto);
    const text = keyFileText("client", identity);
    expect(parseKeyFile(text, "x")).toMatchObject({ role: "client" });
    for (const broken of [
      "",
      "{}",
      "null",
      text.replace(hex(identity.signKey), hex(identity.boxKey)),
      text.replace("client", "king"),
    ]) {
      expect(() => parseKeyFile(broken, "client.key")).toThrow(/client\.key is not a key file/);
      expect(() => parseKeyFile(broken, "admin.key")).toThrow(/^admin\.key is not a key file (?!.*client.key)/);
    }
  });
});

describe("byte string helpers", () => {
  it("round-trip the latin1 and hex encodings, and reject invalid hex", async () => {
    await fc.assert(
      fc.property(data, (input) => {
        expect([...bytesOf(latin1(input))]).toEqual([...input]);
      }),
    );
    await fc.assert(
      fc.property(data, (input) => {
        expect([...fromHex(hex(input))]).toEqual([...input]);
      }),
    );
    expect(() => fromHex("0")).toThrow(RangeError);
    expect(() => fromHex("zz")).toThrow(RangeError);
  });

  it("compute a prefix's range end so that the range contains exactly the keys with that prefix", async () => {
    const word = fc.string({ unit: fc.nat({ max: 255 }).map((code) => String.fromCharCode(code)), maxLength: 4 });
    await fc.assert(
      fc.property(word, word, (prefix, key) => {
        const end = prefixEnd(prefix);
        const inside = key >= prefix && (end === null || key < end);
        expect(inside).toBe(key.startsWith(prefix));
      }),
      { numRuns: 2_000 },
    );
  });

  it("report two MACs as equal only if they are identical", () => {
    expect(equalMacs("abc", "abc")).toBe(true);
    expect(equalMacs("abc", "abd")).toBe(false);
    expect(equalMacs("abc", "ab")).toBe(false);
  });
});
