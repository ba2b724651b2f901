/**
 * Decides which Ed25519 signatures are valid, with the same result on every version of Node.js and in browsers (decision 045).
 *
 * A public key is a point A of a curve. A signature has two halves: a point R and a number S. On all of these systems, a valid signature
 * satisfies the equation S*B = R + h*A, where R is compared byte by byte, and S is below L. Here B is a fixed point, L is the number of
 * different multiples of B (the order of B), and h is a hash of R, A and the signed data.
 *
 * *Points of small order* are eight special points. Honest keys and signatures never contain one, and if a public key is one, anybody can
 * sign for it. Node.js 24.19 and later refuse such points, but earlier versions and tweetnacl accept them. So this module makes its own
 * check for such points.
 */
import nacl from "tweetnacl";

export const SIGN_KEY_BYTES = 32;
const SIGNATURE_BYTES = 64;

/**
 * The y coordinates of the eight points of small order, little-endian. Two points that differ only in the sign of x have the same y, so the
 * eight points have only five different values. Coordinates are numbers modulo p = 2^255 - 19. So 0 and 1 have a second encoding each, p
 * and p + 1, and the list has seven entries. The top bit of an encoded point is the sign of x. In this list it is 0. `ed25519.test.ts`
 * computes these values again to check the list.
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

/**
 * The points of small order by their first byte, which is different for each of them. So for almost every other point, one comparison is
 * enough.
 */
const BY_FIRST_BYTE = new Map(SMALL_ORDER.map((point) => [point[0], point]));

/**
 * Returns true if the first 32 bytes are a point of small order. If a public key is such a point, anybody can make signatures for it.
 */
export function isSmallOrder(encoded: Uint8Array): boolean {
  const point = BY_FIRST_BYTE.get(encoded[0]);
  if (!point) return false;
  for (let at = 1; at < 31; at++) if (encoded[at] !== point[at]) return false;
  return ((encoded[31] as number) & 0x7f) === point[31];
}

/**
 * Returns false if the key or the signature has a wrong length, or contains a point of small order. Then the signature is refused, whatever
 * the signed data is.
 */
export function isAcceptable(publicKey: Uint8Array, signature: Uint8Array): boolean {
  return isWellFormed(publicKey, signature) && !isSmallOrder(signature) && !isSmallOrder(publicKey);
}

export function isWellFormed(publicKey: Uint8Array, signature: Uint8Array): boolean {
  return publicKey.length === SIGN_KEY_BYTES && signature.length === SIGNATURE_BYTES;
}

/** The order of Ed25519's group, L = 2^252 + 27742317777372353535851937790883648493, little-endian. */
const GROUP_ORDER = Uint8Array.from(
  "edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010".match(/../g) ?? [],
  (byte) => Number.parseInt(byte, 16),
);

/**
 * A signature consists of two halves: the point R and the number S. Returns true if S is below L (`GROUP_ORDER`), as RFC 8032 requires.
 * OpenSSL checks this, but tweetnacl does not. Without this check, a browser would accept altered signatures that every server refuses. So
 * it could accept a view that the servers do not know.
 */
function isReduced(signature: Uint8Array): boolean {
  for (let at = 31; at >= 0; at--) {
    const difference = (signature[32 + at] as number) - (GROUP_ORDER[at] as number);
    if (difference !== 0) return difference < 0;
  }
  return false;
}

/**
 * Returns true if the signature satisfies the equation of Ed25519, which the first comment of this file explains. It also accepts points of
 * small order. This function does not use node:crypto, and takes milliseconds.
 */
export function satisfiesEquation(publicKey: Uint8Array, data: Uint8Array, signature: Uint8Array): boolean {
  return (
    isWellFormed(publicKey, signature) && isReduced(signature) && nacl.sign.detached.verify(data, signature, publicKey)
  );
}
