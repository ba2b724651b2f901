/**
 * The one path by which an administrator signs, wherever the secret key is (decision 110). Guarantees:
 * 1. Each signature is verified before it is used.
 * 2. The caller gets all signatures or none.
 */

import { aborted, onAbort } from "../../client/base/cancelling.ts";
import { EMPTY, hex, sameBytes } from "../../protocol/base/bytes.ts";
import { assert, hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { SigningAdministrator } from "../../protocol/ordering/administration.ts";
import { SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";

/** The longest messages that some OpenPGP tokens and `pkcs11-tool` sign. */
const TOKEN_BYTES_MAX = 256;
const PKCS11_TOOL_BYTES_MAX = 1_024;

/**
 * An administrator's key whose secret stays elsewhere, such as in a token or a key service. It cannot open a
 * connection.
 */
export interface AdministratorSigner {
  /** The Ed25519 public key: 32 bytes. */
  readonly signKey: Uint8Array;
  /**
   * Returns the 64 bytes of a plain Ed25519 signature, without prehashing. If it fails or is invalid, the call rejects
   * with SIGNER_FAILED.
   */
  sign(message: Uint8Array, context: SignContext): Promise<Uint8Array>;
}

/** What a signer is told about the call that needs a signature. */
export interface SignContext {
  /** How many signatures the call expects to need from this key, including this one. */
  readonly remaining: number;
  /**
   * Aborts with the call, and when its connection is closed. The call's `timeoutMs` does not limit a signer, which may
   * wait for a person.
   */
  readonly signal?: AbortSignal | undefined;
}

export type AdministratorKey = Identity | AdministratorSigner;

export const isIdentity = (key: AdministratorKey): key is Identity => "signSeed" in key;

/** WebCrypto returns keys and signatures as an ArrayBuffer, which may be of another realm. */
function bytesFrom(given: Uint8Array): Uint8Array {
  return Object.prototype.toString.call(given) === "[object ArrayBuffer]" ? new Uint8Array(given) : given;
}

/** The key as the SDK uses it, even if a signer's `signKey` is an ArrayBuffer. */
export function usableKey(key: AdministratorKey): AdministratorKey {
  const signKey = bytesFrom(key.signKey);
  if (signKey === key.signKey || isIdentity(key)) return key;
  return { signKey, sign: (message, context) => key.sign(message, context) };
}

/**
 * Runs a synchronous encoder with asynchronous keys. A message can contain earlier signatures, so `build` runs again
 * after each one, with placeholders for the missing ones: it must be pure. `later` counts the signatures that the
 * caller will need afterwards.
 * @throws QuorateError SIGNER_FAILED, ABORTED
 */
export async function signWith<const Keys extends readonly AdministratorKey[], T>(
  crypto: Crypto,
  keys: Keys,
  build: (administrators: { [At in keyof Keys]: SigningAdministrator }) => T,
  { later = 0, signal }: Pick<SignContext, "signal"> & { readonly later?: number } = {},
): Promise<T> {
  const made: { message: Uint8Array; signature: Uint8Array }[] = [];
  for (;;) {
    const asked: { key: AdministratorKey; message: Uint8Array }[] = [];
    const administrators = keys.map((key) => ({
      signKey: key.signKey,
      sign: (message: Uint8Array) =>
        made[asked.push({ key, message }) - 1]?.signature ?? new Uint8Array(SIGNATURE_BYTES),
    }));
    const built = build(administrators as Parameters<typeof build>[0]);
    const [next, ...rest] = asked.slice(made.length);
    if (!next) {
      const isPure = made.every(({ message }, at) => sameBytes(message, asked[at]?.message ?? EMPTY));
      assert(isPure, "a message changed after it was signed");
      return built;
    }
    const { key, message } = next;
    const remaining = 1 + rest.filter((other) => other.key === key).length + later;
    made.push({
      message,
      signature: await verifiedSignature(crypto, signerOf(crypto, key), message, { remaining, signal }),
    });
  }
}

function signerOf(crypto: Crypto, key: AdministratorKey): AdministratorSigner {
  return isIdentity(key)
    ? { signKey: key.signKey, sign: async (message) => crypto.signer(key.signSeed)(message) }
    : key;
}

async function verifiedSignature(
  crypto: Crypto,
  signer: AdministratorSigner,
  message: Uint8Array,
  context: SignContext,
): Promise<Uint8Array> {
  const { signal } = context;
  const outcome = "not-executed";
  let forget: (() => void) | undefined;
  try {
    const answer = await new Promise<Uint8Array>((resolve, reject) => {
      forget = onAbort(signal, reject);
      if (!signal?.aborted) Promise.resolve(signer.sign(Uint8Array.from(message), context)).then(resolve, reject);
    });
    const signature = bytesFrom(answer);
    if (signature?.length !== SIGNATURE_BYTES) throw new Error(`the signer must return ${SIGNATURE_BYTES} bytes`);
    if (crypto.verify(signer.signKey, message, signature)) return Uint8Array.from(signature);
    throw new Error("the signature is invalid: the signer uses another key, or not plain Ed25519");
  } catch (cause) {
    if (signal?.aborted) throw new QuorateError("ABORTED", aborted(signal).message, { outcome }, signal.reason);
    const key = hex(signer.signKey);
    // The signers of `kv` know which of their failures the length can cause.
    const isExplained = hasCode(cause, "SIGNER_FAILED");
    const why = `${cause instanceof Error ? cause.message : String(cause)}${isExplained ? "" : lengthAdvice(message)}`;
    throw new QuorateError("SIGNER_FAILED", `cannot sign with key ${key.slice(0, 8)}: ${why}`, { key, outcome }, cause);
  } finally {
    forget?.();
  }
}

/** The end of an error text, for failures that a long message can cause. */
export function lengthAdvice({ length }: Uint8Array): string {
  if (length <= TOKEN_BYTES_MAX) return "";
  if (length <= PKCS11_TOOL_BYTES_MAX)
    return `; the message has ${length} bytes, and some OpenPGP tokens sign at most ${TOKEN_BYTES_MAX}: if yours is one, keep the key elsewhere`;
  return `; the message has ${length} bytes, which may be too long for this signer: split the change, or let other administrators sign it`;
}
