/**
 * Verifies signatures: up to four on the event loop, more than four on libuv's thread pool. In a real replica, consensus uses no other
 * verifier. `protocol/crypto/ed25519.ts` decides which signatures are valid.
 */
import { verify } from "node:crypto";
import { isAcceptable } from "../../protocol/crypto/ed25519.ts";
import { verifyKeyOf } from "../../protocol/crypto/node.ts";
import { isVerified, type SignatureCheck } from "../../protocol/ordering/certificate.ts";
import { serverCrypto } from "./sodium.ts";

/**
 * Checks signatures. Calls `then` once, after this function has returned, with one result for each check. Malformed keys and signatures
 * count as not valid.
 */
export type Verifier = (checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void) => void;

/**
 * At most this many checks run on the event loop. More checks run on a thread pool. It would cost more to give a few checks to a thread
 * than to run them here.
 */
const HERE_MAX = 4;

export const threadPoolVerifier: Verifier = (checks, then) => {
  if (checks.length <= HERE_MAX) {
    // The checks run after the caller has continued. So the disk can write the caller's journal records while the checks run.
    setImmediate(() => then(checks.map((check) => isVerified(serverCrypto, check))));
    return;
  }
  const valid = new Array<boolean>(checks.length).fill(false);
  let open = checks.length;
  const done = (): void => {
    if (--open === 0) then(valid);
  };
  checks.forEach((check, index) => {
    const { publicKey, statement, signature } = check;
    const settle = (verdict: boolean): void => {
      valid[index] = verdict;
      done();
    };
    if (!isAcceptable(publicKey, signature)) {
      setImmediate(() => settle(isVerified(serverCrypto, check))); // rare: not worth a thread
      return;
    }
    try {
      verify(null, statement, verifyKeyOf(publicKey), signature, (error, ok) => settle(!error && ok));
    } catch {
      setImmediate(done);
    }
  });
};
