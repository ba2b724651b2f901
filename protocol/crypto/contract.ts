/**
 * All cryptography (protocol section 2), synchronous. It is implemented with node:crypto, with JavaScript libraries for
 * browsers, and with a fast keyed hash in the simulator. `server/ports/verifier.ts` verifies signatures outside the
 * event loop.
 */
import type { Digest } from "../base/bytes.ts";

/** An HMAC-SHA-256 key in the implementation's precomputed form. */
export interface MacKey {
  readonly opaque: unknown;
}

/**
 * XORs the data with the next bytes of a secret stream, so both ends must pass the same bytes in the same order. It
 * does not authenticate.
 */
export type KeyStream = (data: Uint8Array) => Uint8Array;

/** The AES-256-GCM parameters. Never reuse a key and nonce pair. */
export interface SealedWith {
  /** 32 bytes. */
  readonly key: Uint8Array;
  /** 12 bytes. */
  readonly nonce: Uint8Array;
  /** Additional authenticated data. */
  readonly covers: Uint8Array;
}

/** Encrypted parts and their 16-byte authentication tag. */
export interface SealedParts {
  readonly parts: readonly Uint8Array[];
  readonly tag: Uint8Array;
}

export type Signer = (data: Uint8Array) => Uint8Array;

export interface Crypto {
  sha256(data: Uint8Array): Digest;
  macKey(secret: Uint8Array): MacKey;
  /** HMAC-SHA-256 over `data` followed by `more`. */
  mac(key: MacKey, data: Uint8Array, more?: Uint8Array): Digest;
  /** Ed25519 with a 32-byte seed. Its signatures have 64 bytes and are deterministic. */
  signer(seed: Uint8Array): Signer;
  /**
   * Verifies an Ed25519 signature that comes directly from its signer. Never throws. Refuses points of small order
   * (ed25519.ts).
   */
  verify(publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean;
  /**
   * Verifies a signature that a replica has already accepted. Accepts points of small order, because earlier releases
   * did: certificates, view links and decided batches may contain them.
   */
  verifyRelayed(publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean;
  /** X25519. @throws QuorateError KEY_FILE_INVALID for a public key of small order, whose shared secret is all zero */
  agree(secretKey: Uint8Array, publicKey: Uint8Array): Uint8Array;
  /** The X25519 public key. */
  boxKeyOf(secretKey: Uint8Array): Uint8Array;
  /** AES-256-CTR with a 32-byte key. The counter starts at 0, so never use a key for two streams. */
  keyStream(key: Uint8Array): KeyStream;
  /** AES-256-GCM. The result is 16 bytes longer than `data`. */
  seal(used: SealedWith, data: Uint8Array): Uint8Array;
  /** Like `seal`, without joining the parts. Each encrypted part is as long as its plain part. */
  sealParts(used: SealedWith, parts: readonly Uint8Array[]): SealedParts;
  /**
   * Decrypts the output of `seal`, or the joined parts of `sealParts` with their `tag`. Null if anything was changed.
   * The result is in new memory, unless the caller allows it to `overwrite` the input.
   */
  unseal(
    used: SealedWith,
    sealed: Uint8Array,
    tag?: Uint8Array,
    options?: { readonly overwrite: boolean },
  ): Uint8Array | null;
  hkdf(secret: Uint8Array, salt: Uint8Array, info: Uint8Array, lengthBytes: number): Uint8Array;
  random(lengthBytes: number): Uint8Array;
}

/** All that it takes to check views and proofs. */
export type VerifyingCrypto = Pick<Crypto, "sha256" | "verify" | "verifyRelayed" | "agree">;

/** Compares in constant time. */
export function equalMacs(a: string, b: string): boolean {
  if (a.length !== b.length) return false;
  let difference = 0;
  for (let index = 0; index < a.length; index++) difference |= a.charCodeAt(index) ^ b.charCodeAt(index);
  return difference === 0;
}
