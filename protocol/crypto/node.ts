/**
 * Implements `Crypto` with node:crypto. Outside the simulator, replicas use only this implementation. In protocol/, only this file imports
 * modules of Node. HMAC needs two blocks that depend only on the key. `macKey` prepares them once, so the MAC of a short message
 * takes only two hashes. This needs a third of the time of `createHmac`.
 */

import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  type DecipherGCM,
  diffieHellman,
  hash,
  hkdfSync,
  type KeyObject,
  randomBytes,
  sign,
  verify,
} from "node:crypto";
import { type Digest, latin1, writeLatin1 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import type { Crypto, MacKey, SealedParts, SealedWith, Signer } from "./contract.ts";
import { isAcceptable, satisfiesEquation } from "./ed25519.ts";
import { PIECE_BYTES, piecesOf } from "./pieces.ts";

const BLOCK_BYTES = 64;
const HASH_BYTES = 32;
/** HMAC combines each byte of the key with one of these two numbers, to make the outer and the inner block. */
const OUTER = 0x5c;
const INNER = 0x36;
const SHORT_BYTES = 16 * 1024;
const KEYS_KEPT_MAX = 16_384;
const TAG_BYTES = 16;

type Curve = "Ed25519" | "X25519";

/**
 * Node.js 20 reads a secret key in DER form ten times as slowly as a JWK, and needs no public key in the JWK. Node.js 26 refuses a JWK
 * without the right public key.
 */
const IS_NODE_20 = process.versions.node.startsWith("20.");
/** What comes before a raw secret key in DER form (PKCS #8). */
const DER: Readonly<Record<Curve, Buffer>> = {
  Ed25519: Buffer.from("302e020100300506032b657004220420", "hex"),
  X25519: Buffer.from("302e020100300506032b656e04220420", "hex"),
};

/** node:crypto accepts the encoding "latin1", but the types in @types/node do not list it. */
const LATIN1 = "latin1" as "binary";

/**
 * `mac` writes both blocks of the key (outer, inner) and the message into this buffer. The hash of the inner block and the message then
 * replaces the inner block.
 */
const scratch = Buffer.allocUnsafeSlow(2 * BLOCK_BYTES + SHORT_BYTES);
const outerPart = scratch.subarray(0, BLOCK_BYTES + HASH_BYTES);
/**
 * The part of `scratch` that was hashed last, without the outer block. Most messages are as long as the previous message. Then this object
 * is used again, because a new one takes time.
 */
let innerPart = scratch.subarray(BLOCK_BYTES);

function base64url(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64url");
}

/** Makes the key object for a raw public key. OpenSSL reads a key as JWK up to ten times as fast as in DER form. @throws Error */
function publicKeyObject(crv: Curve, key: Uint8Array): KeyObject {
  return createPublicKey({ key: { kty: "OKP", crv, x: base64url(key) }, format: "jwk" });
}

/** Makes the key object for a raw secret key. @throws Error */
function secretKeyObject(crv: Curve, key: Uint8Array): KeyObject {
  if (!IS_NODE_20) return createPrivateKey({ key: Buffer.concat([DER[crv], key]), format: "der", type: "pkcs8" });
  return createPrivateKey({ key: { kty: "OKP", crv, d: base64url(key), x: "" }, format: "jwk" });
}

function publicKeyFrom(secret: KeyObject): Uint8Array {
  return Buffer.from(secret.export({ format: "jwk" }).x ?? "", "base64url");
}

/** Returns the Ed25519 public key that belongs to a seed. @throws Error */
export function signKeyOf(seed: Uint8Array): Uint8Array {
  return publicKeyFrom(secretKeyObject("Ed25519", seed));
}

/** The key objects of secret X25519 keys. They are kept, because every key is used several times. */
const boxSecrets = new WeakMap<Uint8Array, KeyObject>();

/** Returns the key object for a raw secret X25519 key. These bytes must never change. @throws Error */
function boxSecretOf(secretKey: Uint8Array): KeyObject {
  let key = boxSecrets.get(secretKey);
  if (!key) {
    key = secretKeyObject("X25519", secretKey);
    boxSecrets.set(secretKey, key);
  }
  return key;
}

const verifyKeys = new Map<string, KeyObject>();

/**
 * Returns the key object for a raw Ed25519 public key, and keeps it for the next use. Asynchronous verification also uses this function.
 * @throws Error
 */
export function verifyKeyOf(publicKey: Uint8Array): KeyObject {
  const name = latin1(publicKey);
  let key = verifyKeys.get(name);
  if (!key) {
    key = publicKeyObject("Ed25519", publicKey);
    if (verifyKeys.size >= KEYS_KEPT_MAX) verifyKeys.clear();
    verifyKeys.set(name, key);
  }
  return key;
}

function verified(publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean {
  try {
    return verify(null, data, verifyKeyOf(publicKey), signature);
  } catch {
    return false;
  }
}

function sealParts({ key, nonce, covers }: SealedWith, data: readonly Uint8Array[]): SealedParts {
  const cipher = createCipheriv("aes-256-gcm", key, nonce);
  if (covers.length > 0) cipher.setAAD(covers);
  const parts = data.map((part) => cipher.update(part));
  cipher.final();
  return { parts, tag: cipher.getAuthTag() };
}

function decrypt(cipher: DecipherGCM, encrypted: Uint8Array, overwrite: boolean): Uint8Array {
  if (encrypted.length <= PIECE_BYTES) return cipher.update(encrypted);
  const data = overwrite ? encrypted : Buffer.allocUnsafe(encrypted.length);
  for (const [index, piece] of piecesOf(encrypted).entries()) data.set(cipher.update(piece), index * PIECE_BYTES);
  return data;
}

export const nodeCrypto: Crypto = {
  sha256: (data) => hash("sha256", data, LATIN1),

  macKey(secret) {
    const block = Buffer.alloc(BLOCK_BYTES);
    Buffer.from(secret.length > BLOCK_BYTES ? hash("sha256", secret, "buffer") : secret).copy(block);
    // Both blocks are in one small array. A process has thousands of keys, and each further object per key takes time at each MAC.
    const blocks = new Uint8Array(2 * BLOCK_BYTES);
    blocks.set(block.map((byte) => byte ^ OUTER));
    blocks.set(
      block.map((byte) => byte ^ INNER),
      BLOCK_BYTES,
    );
    return { opaque: blocks };
  },

  mac(key: MacKey, data: Uint8Array, more?: Uint8Array): Digest {
    const blocks = key.opaque as Uint8Array;
    if (more || data.length > SHORT_BYTES) {
      const hmac = createHmac(
        "sha256",
        blocks.subarray(BLOCK_BYTES).map((byte) => byte ^ INNER),
      ).update(data);
      return (more ? hmac.update(more) : hmac).digest(LATIN1);
    }
    scratch.set(blocks, 0);
    scratch.set(data, 2 * BLOCK_BYTES);
    const length = BLOCK_BYTES + data.length;
    if (innerPart.length !== length) innerPart = scratch.subarray(BLOCK_BYTES, BLOCK_BYTES + length);
    writeLatin1(scratch, BLOCK_BYTES, hash("sha256", innerPart, LATIN1));
    return hash("sha256", outerPart, LATIN1);
  },

  signer(seed): Signer {
    const key = secretKeyObject("Ed25519", seed);
    return (data) => sign(null, data, key);
  },

  verify: (publicKey, data, signature) => isAcceptable(publicKey, signature) && verified(publicKey, data, signature),

  verifyRelayed: (publicKey, data, signature) =>
    isAcceptable(publicKey, signature)
      ? verified(publicKey, data, signature)
      : satisfiesEquation(publicKey, data, signature),

  agree(secretKey, publicKey) {
    try {
      return diffieHellman({
        privateKey: boxSecretOf(secretKey),
        publicKey: publicKeyObject("X25519", publicKey),
      });
    } catch (cause) {
      throw new QuorateError("KEY_FILE_INVALID", "the X25519 public key is of small order or malformed", {}, cause);
    }
  },

  boxKeyOf: (secretKey) => publicKeyFrom(boxSecretOf(secretKey)),

  keyStream(key) {
    const cipher = createCipheriv("aes-256-ctr", key, new Uint8Array(16));
    return (data) => cipher.update(data);
  },

  seal(used, data) {
    const { parts, tag } = sealParts(used, [data]);
    return Buffer.concat([...parts, tag]);
  },

  sealParts,

  unseal({ key, nonce, covers }, sealed, apart, options) {
    const tag = apart ?? sealed.subarray(-TAG_BYTES);
    if (tag.length !== TAG_BYTES) return null;
    const cipher = createDecipheriv("aes-256-gcm", key, nonce, { authTagLength: TAG_BYTES });
    if (covers.length > 0) cipher.setAAD(covers);
    const encrypted = apart ? sealed : sealed.subarray(0, -TAG_BYTES);
    const data = decrypt(cipher.setAuthTag(tag), encrypted, options?.overwrite ?? false);
    try {
      cipher.final();
      return data;
    } catch {
      return null;
    }
  },

  hkdf: (secret, salt, info, lengthBytes) => new Uint8Array(hkdfSync("sha256", secret, salt, info, lengthBytes)),

  random: (lengthBytes) => randomBytes(lengthBytes),
};
