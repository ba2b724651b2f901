/**
 * Ed25519 and X25519 with libsodium, if sodium-native is installed or packed (build/pack-server.ts). A signature takes
 * a third of the time of node:crypto.
 *
 * Invariant: a signature is valid here exactly if it is valid with node:crypto (decision 045). libsodium is stricter,
 * so signatures that it rejects are rechecked with node:crypto.
 */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { isAcceptable } from "../../protocol/crypto/ed25519.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";

const SIGNATURE_BYTES = 64;
/** The size of public keys, seeds and secret X25519 keys. */
const KEY_BYTES = 32;
const SIGN_SECRET_BYTES = 64;

/** The functions throw for a wrong length, or a key that libsodium refuses. */
interface Sodium {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey: Uint8Array, seed: Uint8Array): void;
  crypto_sign_detached(signature: Uint8Array, data: Uint8Array, secretKey: Uint8Array): void;
  crypto_sign_verify_detached(signature: Uint8Array, data: Uint8Array, publicKey: Uint8Array): boolean;
  crypto_scalarmult(shared: Uint8Array, secretKey: Uint8Array, publicKey: Uint8Array): void;
  crypto_scalarmult_base(publicKey: Uint8Array, secretKey: Uint8Array): void;
}

type BufferSlice = readonly [buffer: ArrayBufferLike, offset: number, length: number];

/**
 * The bare binary of sodium-native. It checks no lengths, so a wrong one can crash the process. Failure is a status
 * other than 0.
 */
interface SodiumBinary {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey: Uint8Array, seed: Uint8Array): number;
  crypto_sign_detached(signature: Uint8Array, data: Uint8Array, secretKey: Uint8Array): number;
  crypto_sign_verify_detached(...signatureDataAndKey: [...BufferSlice, ...BufferSlice, ...BufferSlice]): boolean;
  crypto_scalarmult(shared: Uint8Array, secretKey: Uint8Array, publicKey: Uint8Array): number;
  crypto_scalarmult_base(publicKey: Uint8Array, secretKey: Uint8Array): number;
}

function sodiumFrom(binary: SodiumBinary): Sodium {
  const succeed = (status: number): void => {
    if (status !== 0) throw new Error(`libsodium rejected this key (status ${status})`);
  };
  const key = (bytes: Uint8Array): Uint8Array => {
    if (bytes.length !== KEY_BYTES) throw new Error(`this key has ${bytes.length} bytes instead of ${KEY_BYTES}`);
    return bytes;
  };
  const place = ({ buffer, byteOffset, length }: Uint8Array): BufferSlice => [buffer, byteOffset, length];
  return {
    crypto_sign_seed_keypair: (publicKey, secretKey, seed) =>
      succeed(binary.crypto_sign_seed_keypair(publicKey, secretKey, key(seed))),
    crypto_sign_detached: (signature, data, secretKey) =>
      succeed(binary.crypto_sign_detached(signature, data, secretKey)),
    crypto_sign_verify_detached: (signature, data, publicKey) =>
      binary.crypto_sign_verify_detached(...place(signature), ...place(data), ...place(key(publicKey))),
    crypto_scalarmult: (shared, secretKey, publicKey) =>
      succeed(binary.crypto_scalarmult(shared, key(secretKey), key(publicKey))),
    crypto_scalarmult_base: (publicKey, secretKey) => succeed(binary.crypto_scalarmult_base(publicKey, key(secretKey))),
  };
}

/** Loads the binary at `packed`, or else the sodium-native package; null if neither exists. */
function loadSodium(packed: string): Sodium | null {
  const load = createRequire(packed);
  try {
    return existsSync(packed) ? sodiumFrom(load(packed) as SodiumBinary) : (load("sodium-native") as Sodium);
  } catch {
    return null;
  }
}

function withSodium(crypto: Crypto, sodium: Sodium): Crypto {
  const holds = (publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean =>
    isAcceptable(publicKey, signature) && sodium.crypto_sign_verify_detached(signature, data, publicKey);
  return {
    ...crypto,
    signer(seed) {
      const secretKey = Buffer.alloc(SIGN_SECRET_BYTES);
      sodium.crypto_sign_seed_keypair(Buffer.alloc(KEY_BYTES), secretKey, seed);
      return (data) => {
        const signature = new Uint8Array(SIGNATURE_BYTES);
        sodium.crypto_sign_detached(signature, data, secretKey);
        return signature;
      };
    },
    verify: (publicKey, data, signature) =>
      holds(publicKey, data, signature) || crypto.verify(publicKey, data, signature),
    verifyRelayed: (publicKey, data, signature) =>
      holds(publicKey, data, signature) || crypto.verifyRelayed(publicKey, data, signature),
    agree(secretKey, publicKey) {
      const shared = Buffer.alloc(KEY_BYTES);
      try {
        sodium.crypto_scalarmult(shared, secretKey, publicKey);
        return shared;
      } catch {
        return crypto.agree(secretKey, publicKey); // throws the error for a key of small order
      }
    },
    boxKeyOf(secretKey) {
      const publicKey = Buffer.alloc(KEY_BYTES);
      sodium.crypto_scalarmult_base(publicKey, secretKey);
      return publicKey;
    },
  };
}

/** `packed` is the path of the binary in the package for servers. */
export function serverCryptoWith(packed: string): Crypto {
  const sodium = loadSodium(packed);
  return sodium ? withSodium(nodeCrypto, sodium) : nodeCrypto;
}

export const serverCrypto: Crypto = serverCryptoWith(
  fileURLToPath(new URL(`../../sodium/sodium_${process.platform}_${process.arch}.node`, import.meta.url)),
);
