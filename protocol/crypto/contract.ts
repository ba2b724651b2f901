/**
 * The interface for all cryptography (protocol section 2). Servers and Node clients implement it with node:crypto, browsers with
 * tweetnacl, @noble/hashes and @noble/ciphers, and the simulator with a fast keyed hash. All functions are synchronous.
 * `server/ports/verifier.ts` verifies signatures outside the event loop.
 */
import type { Digest } from "../base/bytes.ts";

/**
 * A prepared HMAC-SHA-256 key. Each implementation stores here the values that it computes only once for each key. With these values, a MAC
 * needs only two hashes.
 */
export interface MacKey {
  readonly opaque: unknown;
}

/**
 * Encrypts data, or decrypts it: the result is the data XOR the next bytes of a secret stream. So both ends must pass the same number of
 * bytes in the same order. A stream does not protect the data against changes; a MAC must do that.
 */
export type KeyStream = (data: Uint8Array) => Uint8Array;

/** The input of AES-256-GCM besides the data. Never use the same key and nonce for two different messages. */
export interface SealedWith {
  /** 32 bytes. */
  readonly key: Uint8Array;
  /** 12 bytes. */
  readonly nonce: Uint8Array;
  /** Data that is authenticated, but not part of the message. */
  readonly covers: Uint8Array;
}

/** A message that AES-256-GCM has encrypted in parts. The `tag` (16 bytes) proves that nobody changed the parts. */
export interface SealedParts {
  readonly parts: readonly Uint8Array[];
  readonly tag: Uint8Array;
}

export type Signer = (data: Uint8Array) => Uint8Array;

export interface Crypto {
  sha256(data: Uint8Array): Digest;
  macKey(secret: Uint8Array): MacKey;
  /** Returns the HMAC-SHA-256 over `data` followed by `more`: all 32 bytes as a latin1 string. */
  mac(key: MacKey, data: Uint8Array, more?: Uint8Array): Digest;
  /** Returns a function that signs with Ed25519 and this 32-byte seed. The same data always gives the same 64 bytes. */
  signer(seed: Uint8Array): Signer;
  /**
   * Verifies an Ed25519 signature that comes directly from its signer. Returns `false` for malformed input, and never throws. Also returns
   * `false` if the key or the first half of the signature is a *point of small order*. Such a key or signature is weak, and honest signers
   * never make one (`ed25519.ts`).
   */
  verify(publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean;
  /**
   * Verifies a signature that another replica has already accepted, or that this replica accepted before an update. Unlike `verify`, it
   * also accepts points of small order. Earlier releases accepted such signatures, so certificates, view links and decided batches may
   * contain them.
   */
  verifyRelayed(publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean;
  /**
   * Computes a shared secret with X25519.
   * @throws QuorateError KEY_FILE_INVALID if the result is all zero. This happens with a few weak public keys (*keys of small order*), for
   * which everybody knows the result.
   */
  agree(secretKey: Uint8Array, publicKey: Uint8Array): Uint8Array;
  /** Returns the X25519 public key that belongs to a secret key. */
  boxKeyOf(secretKey: Uint8Array): Uint8Array;
  /** Returns the key stream of AES-256-CTR with this 32-byte key. It begins at block 0, so each key may be used for one stream only. */
  keyStream(key: Uint8Array): KeyStream;
  /** Encrypts with AES-256-GCM. The result is 16 bytes longer than `data`. */
  seal(used: SealedWith, data: Uint8Array): Uint8Array;
  /** Encrypts like `seal`, but takes the data in parts and does not join the result. Each encrypted part is as long as its part. */
  sealParts(used: SealedWith, parts: readonly Uint8Array[]): SealedParts;
  /**
   * Decrypts what `seal` made, or the joined parts that `sealParts` made with this `tag`. Returns null if anything was changed. The result
   * is in new memory. A caller that does not need `sealed` any more passes `overwrite`. Then the result may take the place of `sealed`.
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

/**
 * Compares two MACs. The time of the comparison depends only on the lengths of the MACs, not on their content. So an attacker who measures
 * the time does not learn how many characters of a guess are right.
 */
export function equalMacs(a: string, b: string): boolean {
  if (a.length !== b.length) return false;
  let difference = 0;
  for (let index = 0; index < a.length; index++) difference |= a.charCodeAt(index) ^ b.charCodeAt(index);
  return difference === 0;
}
