/**
 * The cryptography of a simulated world: real SHA-256 and cheap stand-ins for all else. Randomness comes from the run's
 * generator, so the same seed gives the same nonces. Identities are the same in every run.
 */

import { SEQUENCE_DRAW_BYTES } from "../../client/requests/session-opening.ts";
import { bytesOf, type Digest, EMPTY, latin1, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import type { Crypto, Signer } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { fastCrypto, fastPublicKey } from "./fast-crypto.ts";
import { type Random, seeded } from "./random.ts";
import { mixed, STAND_INS } from "./stand-ins.ts";

const KEY_BYTES = 32;
const SIGNATURE_BYTES = 64;

/** The public key that belongs to a box secret here. */
function boxKeyOf(boxSecret: Uint8Array): Uint8Array {
  return mixed(new Uint8Array(KEY_BYTES), boxSecret, EMPTY);
}

/** The same bytes for both sides: made of both public keys in a fixed order. */
function agreed(mine: Uint8Array, theirs: Uint8Array): Uint8Array {
  const key = new Uint8Array(KEY_BYTES);
  return Buffer.compare(mine, theirs) < 0 ? mixed(key, mine, theirs) : mixed(key, theirs, mine);
}

/** Made of the public key. Only who knows the seed calls `signer`, so honest code cannot forge. */
function signer(seed: Uint8Array): Signer {
  const publicKey = fastPublicKey(seed);
  return (data) => mixed(new Uint8Array(SIGNATURE_BYTES), publicKey, data);
}

const expected = new Uint8Array(SIGNATURE_BYTES);
const verify: Crypto["verify"] = (publicKey, data, signature) => sameBytes(mixed(expected, publicKey, data), signature);

/**
 * Sequence numbers have a generator of their own, so that the number of sessions does not shift the draws of a
 * schedule.
 */
export function worldCrypto(random: Random): Crypto {
  const sequences = seeded(SEQUENCE_DRAW_BYTES);
  return {
    ...STAND_INS,
    sha256: fastCrypto.sha256,
    signer,
    verify,
    verifyRelayed: verify,
    boxKeyOf,
    agree: (secret, theirs) => agreed(boxKeyOf(secret), theirs),
    random: (lengthBytes) =>
      new Uint8Array(lengthBytes).map(() => (lengthBytes === SEQUENCE_DRAW_BYTES ? sequences : random).below(256)),
  };
}

const identities = new Map<string, Identity>();
const bySignKey = new Map<string, Identity>();

/** A fixed identity by name, such as "replica 3". */
export function identityOf(name: string): Identity {
  let identity = identities.get(name);
  if (!identity) {
    const signSeed = bytesOf(fastCrypto.sha256(utf8(`${name} sign`)) as Digest);
    const boxSecret = bytesOf(fastCrypto.sha256(utf8(`${name} box`)) as Digest);
    identity = { signSeed, boxSecret, signKey: fastPublicKey(signSeed), boxKey: boxKeyOf(boxSecret) };
    identities.set(name, identity);
    bySignKey.set(latin1(identity.signKey), identity);
  }
  return identity;
}

/** The keys that a member has in a view: they may have been rotated. */
export function identityOfMember({ signKey }: { readonly signKey: Uint8Array }): Identity {
  const identity = bySignKey.get(latin1(signKey));
  if (!identity) throw new Error("nobody has this key");
  return identity;
}
