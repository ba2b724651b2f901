/**
 * `Crypto` for browsers, with tweetnacl, @noble/hashes and @noble/ciphers. The tests compare the Node implementation
 * with it.
 */
import { ctr, gcm } from "@noble/ciphers/aes.js";
import { hkdf } from "@noble/hashes/hkdf.js";
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import nacl from "tweetnacl";
import { concat, EMPTY, latin1 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import { Writer } from "../base/layout.ts";
import type { Crypto, KeyStream } from "./contract.ts";
import { isAcceptable, satisfiesEquation } from "./ed25519.ts";

const BLOCK_BYTES = 16;

/** @noble/ciphers begins only at a block, so the used part of a block is filled with zeros. */
function keyStream(key: Uint8Array): KeyStream {
  let block = 0;
  let used = 0;
  return (data) => {
    const from = new Writer(BLOCK_BYTES).u53(0).u53(block).view();
    const padded = new Uint8Array(used + data.length);
    padded.set(data, used);
    const result = ctr(key, Uint8Array.from(from)).encrypt(padded).subarray(used);
    block += Math.floor(padded.length / BLOCK_BYTES);
    used = padded.length % BLOCK_BYTES;
    return result;
  };
}

export const portableCrypto: Crypto = {
  sha256: (data) => latin1(sha256(data)),
  macKey: (secret) => ({ opaque: Uint8Array.from(secret) }),
  mac: (key, data, more = EMPTY) =>
    latin1(
      hmac
        .create(sha256, key.opaque as Uint8Array)
        .update(data)
        .update(more)
        .digest(),
    ),
  signer(seed) {
    const { secretKey } = nacl.sign.keyPair.fromSeed(seed);
    return (data) => nacl.sign.detached(data, secretKey);
  },
  verify: (publicKey, data, signature) =>
    isAcceptable(publicKey, signature) && satisfiesEquation(publicKey, data, signature),
  verifyRelayed: satisfiesEquation,
  agree(secretKey, publicKey) {
    const shared = nacl.scalarMult(secretKey, publicKey);
    if (shared.every((byte) => byte === 0)) {
      throw new QuorateError("KEY_FILE_INVALID", "the X25519 public key is of small order or malformed");
    }
    return shared;
  },
  boxKeyOf: (secretKey) => nacl.scalarMult.base(secretKey),
  keyStream,
  seal: ({ key, nonce, covers }, data) => gcm(key, nonce, covers).encrypt(data),
  sealParts({ key, nonce, covers }, data) {
    const sealed = gcm(key, nonce, covers).encrypt(concat(data));
    let at = 0;
    const parts = data.map(({ length }) => {
      at += length;
      return sealed.subarray(at - length, at);
    });
    return { parts, tag: sealed.subarray(at) };
  },
  unseal({ key, nonce, covers }, sealed, tag) {
    try {
      return gcm(key, nonce, covers).decrypt(tag ? concat([sealed, tag]) : sealed);
    } catch {
      return null;
    }
  },
  hkdf: (secret, salt, info, lengthBytes) => hkdf(sha256, secret, salt, info, lengthBytes),
  random: (lengthBytes) => nacl.randomBytes(lengthBytes),
};
