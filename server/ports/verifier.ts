/**
 * The signature verifier of a real replica: a few checks on the event loop, more on libuv's thread pool.
 * protocol/crypto/ed25519.ts defines which signatures are valid.
 */
import { verify } from "node:crypto";
import { isAcceptable } from "../../protocol/crypto/ed25519.ts";
import { verifyKeyOf } from "../../protocol/crypto/node.ts";
import { isVerified, type SignatureCheck } from "../../protocol/ordering/certificate.ts";
import { serverCrypto } from "./sodium.ts";

/**
 * Calls `then` once, never synchronously, with one result for each check. Malformed keys and signatures are invalid.
 * A few `urgent` checks run before any other input. Only a caller that cannot be made to ask in a loop may say so.
 */
export type Verifier = (
  checks: readonly SignatureCheck[],
  then: (valid: readonly boolean[]) => void,
  urgent?: boolean,
) => void;

/** Up to this many signature checks run on the event loop, because handing them to a thread would cost more. */
const HERE_MAX = 4;

export const threadPoolVerifier: Verifier = (checks, then, urgent = false) => {
  if (checks.length <= HERE_MAX) {
    // Deferred, so that the disk writes the caller's journal records while the checks run.
    const run = (): void => then(checks.map((check) => isVerified(serverCrypto, check)));
    if (urgent) process.nextTick(run);
    else setImmediate(run);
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
