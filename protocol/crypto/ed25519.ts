/**
 * Makes Ed25519 verification give the same result on every version of Node.js and in browsers (decision 045).
 *
 * All of them accept a signature (R, S) for the key A only if S*B = R + h*A, with R compared bytewise, and S is below
 * the order L of the base point B. They differ on the eight *points of small order*: Node.js 26.15 refuses
 * them, but 26.0 and tweetnacl do not. Honest keys and signatures never contain one, and anybody can sign for
 * such a key.
 */
import nacl from "tweetnacl";
import { inThisRealm } from "../base/bytes.ts";

export const SIGN_KEY_BYTES = 32;
const SIGNATURE_BYTES = 64;

/**
 * The y coordinates of the points of small order, little-endian, without the sign of x in the top bit. There are five
 * values, and 0 and 1 have the second encodings p and p + 1 (p = 2^255 - 19). `ed25519.test.ts` recomputes them.
 */
const SMALL_ORDER = [
  `00${"00".repeat(31)}`, // 0: order 4
  `01${"00".repeat(31)}`, // 1: the neutral point
  "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05", // order 8
  "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a", // order 8
  `ec${"ff".repeat(30)}7f`, // p - 1: order 2
  `ed${"ff".repeat(30)}7f`, // p, which is 0
  `ee${"ff".repeat(30)}7f`, // p + 1, which is 1
].map((hex) => Uint8Array.from(hex.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16)));

/** The first bytes are all distinct, so one lookup rules out almost every point. */
const BY_FIRST_BYTE = new Map(SMALL_ORDER.map((point) => [point[0], point]));

/** Examines only the first 32 bytes. */
export function isSmallOrder(encoded: Uint8Array): boolean {
  const point = BY_FIRST_BYTE.get(encoded[0]);
  if (!point) return false;
  for (let at = 1; at < 31; at++) if (encoded[at] !== point[at]) return false;
  return ((encoded[31] as number) & 0x7f) === point[31];
}

/** False if the key or the signature has a wrong length or contains a point of small order. */
export function isAcceptable(publicKey: Uint8Array, signature: Uint8Array): boolean {
  return isWellFormed(publicKey, signature) && !isSmallOrder(signature) && !isSmallOrder(publicKey);
}

export function isWellFormed(publicKey: Uint8Array, signature: Uint8Array): boolean {
  return publicKey.length === SIGN_KEY_BYTES && signature.length === SIGNATURE_BYTES;
}

/** L = 2^252 + 27742317777372353535851937790883648493, little-endian. */
const GROUP_ORDER = Uint8Array.from(
  "edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010".match(/../g) ?? [],
  (byte) => Number.parseInt(byte, 16),
);

/**
 * Whether S is below L, as RFC 8032 requires. tweetnacl does not check this, so a browser could accept a view that
 * every server refuses.
 */
function isReduced(signature: Uint8Array): boolean {
  for (let at = 31; at >= 0; at--) {
    const difference = (signature[32 + at] as number) - (GROUP_ORDER[at] as number);
    if (difference !== 0) return difference < 0;
  }
  return false;
}

/** Accepts points of small order. Takes milliseconds, because it does not use node:crypto. */
export function satisfiesEquation(publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean {
  return (
    isWellFormed(publicKey, signature) &&
    isReduced(signature) &&
    nacl.sign.detached.verify(inThisRealm(data), inThisRealm(signature), inThisRealm(publicKey))
  );
}
