/**
 * Tests create thousands of identities, and tweetnacl needs milliseconds for each. Only the tests of cryptography keep
 * it.
 */
import nacl from "tweetnacl";
import { afterAll, expect } from "vitest";
import { nodeCrypto, signKeyOf } from "../../protocol/crypto/node.ts";

const { fromSeed } = nacl.sign.keyPair;
const { fromSecretKey } = nacl.box.keyPair;

if (!expect.getState().testPath?.includes("/protocol/crypto/")) {
  nacl.sign.keyPair.fromSeed = (seed) => {
    const publicKey = new Uint8Array(signKeyOf(seed));
    return { publicKey, secretKey: Uint8Array.of(...seed, ...publicKey) };
  };
  nacl.box.keyPair.fromSecretKey = (secretKey) => ({
    publicKey: new Uint8Array(nodeCrypto.boxKeyOf(secretKey)),
    secretKey,
  });
}

afterAll(() => {
  nacl.sign.keyPair.fromSeed = fromSeed;
  nacl.box.keyPair.fromSecretKey = fromSecretKey;
});
