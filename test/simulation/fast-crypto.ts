/**
 * `Crypto` for simulations: real SHA-256, but signatures are a keyed hash of the public key, some fifty times faster
 * than Ed25519. Only who knows the seed calls `signer`, so honest code cannot forge; a test that forges says so.
 */
import { bytesOf, concat, type Digest } from "../../protocol/base/bytes.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";

function sealed(publicKey: Uint8Array, data: Uint8Array): Uint8Array {
  const half = bytesOf(nodeCrypto.sha256(concat([publicKey, data])));
  return concat([half, half]);
}

/** The public key that belongs to a signing seed here. */
export function fastPublicKey(seed: Uint8Array): Uint8Array {
  return bytesOf(nodeCrypto.sha256(seed) as Digest);
}

const verify: Crypto["verify"] = (publicKey, data, signature) =>
  Buffer.compare(sealed(publicKey, data), signature) === 0;

export const fastCrypto: Crypto = {
  ...nodeCrypto,
  signer: (seed) => (data) => sealed(fastPublicKey(seed), data),
  verify,
  verifyRelayed: verify,
};
