/**
 * `Crypto` for browsers, with tweetnacl, @noble/hashes and @noble/ciphers. The tests compare the Node implementation
 * with it.
 */
import { ctr, gcm } from "@noble/ciphers/aes.js";
import { hkdf } from "@noble/hashes/hkdf.js";
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import nacl from "tweetnacl";
import { concat, EMPTY, inThisRealm, latin1 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import { Writer } from "../base/layout.ts";
import type { Crypto, KeyStream, SealedWith, VerifyingCrypto } from "./contract.ts";
import { isAcceptable, satisfiesEquation } from "./ed25519.ts";

const BLOCK_BYTES = 16;

/** @noble/ciphers can start only at a block boundary, so the used part of a block is padded with zeros. */
function keyStream(key: Uint8Array): KeyStream {
  let block = 0;
  let used = 0;
  return (data) => {
    const from = new Writer(BLOCK_BYTES).u53(0).u53(block).view();
    const padded = new Uint8Array(used + data.length);
    padded.set(data, used);
    const result = ctr(inThisRealm(key), Uint8Array.from(from)).encrypt(padded).subarray(used);
    block += Math.floor(padded.length / BLOCK_BYTES);
    used = padded.length % BLOCK_BYTES;
    return result;
  };
}

function cipherOf({ key, nonce, covers }: SealedWith): ReturnType<typeof gcm> {
  return gcm(inThisRealm(key), inThisRealm(nonce), inThisRealm(covers));
}

/** Separate, so that the bundle of `quorate/verify` has no ciphers. */
export const verifyingCrypto: VerifyingCrypto = {
  sha256: (data) => latin1(sha256(inThisRealm(data))),
  verify: (publicKey, data, signature) =>
    isAcceptable(publicKey, signature) && satisfiesEquation(publicKey, data, signature),
  verifyRelayed: satisfiesEquation,
  agree(secretKey, publicKey) {
    const shared = nacl.scalarMult(inThisRealm(secretKey), inThisRealm(publicKey));
    if (shared.every((byte) => byte === 0)) {
      throw new QuorateError("KEY_FILE_INVALID", "the X25519 public key is of small order or malformed");
    }
    return shared;
  },
};

export const portableCrypto: Crypto = {
  ...verifyingCrypto,
  macKey: (secret) => ({ opaque: Uint8Array.from(secret) }),
  mac: (key, data, more = EMPTY) =>
    latin1(
      hmac
        .create(sha256, key.opaque as Uint8Array)
        .update(inThisRealm(data))
        .update(inThisRealm(more))
        .digest(),
    ),
  signer(seed) {
    const { secretKey } = nacl.sign.keyPair.fromSeed(inThisRealm(seed));
    return (data) => nacl.sign.detached(inThisRealm(data), secretKey);
  },
  boxKeyOf: (secretKey) => nacl.scalarMult.base(inThisRealm(secretKey)),
  keyStream,
  seal: (sealing, data) => cipherOf(sealing).encrypt(inThisRealm(data)),
  sealParts(sealing, data) {
    const sealed = cipherOf(sealing).encrypt(concat(data));
    let at = 0;
    const parts = data.map(({ length }) => {
      at += length;
      return sealed.subarray(at - length, at);
    });
    return { parts, tag: sealed.subarray(at) };
  },
  unseal(sealing, sealed, tag) {
    try {
      return cipherOf(sealing).decrypt(tag ? concat([sealed, tag]) : inThisRealm(sealed));
    } catch {
      return null;
    }
  },
  hkdf: (secret, salt, info, lengthBytes) =>
    hkdf(sha256, inThisRealm(secret), inThisRealm(salt), inThisRealm(info), lengthBytes),
  random: (lengthBytes) => nacl.randomBytes(lengthBytes),
};
