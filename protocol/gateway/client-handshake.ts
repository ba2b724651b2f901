/**
 * The nonce and the encryption of the client handshake (HELLO, AUTH and WELCOME):
 * - The nonce of HELLO has 16 random bytes, the cluster's time (protocol section 3, "Client clocks"), a flag that
 *   the gateway encrypts, and 8 bytes of a hash over these. The MAC of AUTH covers the nonce, so the gateway refuses a
 *   client whose HELLO was changed.
 * - Two frames begin the encryption (section 2, "Encryption"). The first one contains the AUTH, and the second one the
 *   WELCOME.
 */
import { concat, copyOf, type Digest, latin1, utf8, writeLatin1 } from "../base/bytes.ts";
import { assert, decoded, isRejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import type { Crypto } from "../crypto/contract.ts";
import { writeTag } from "../ordering/view.ts";
import { NONCE_BYTES } from "./client-frames.ts";

/** Frame types, in addition to those in client-frames.ts. */
export const CLIENT_HANDSHAKE = 20;
export const GATEWAY_HANDSHAKE = 6;

/** With this prologue, the Noise handshake fails if the HELLO was changed. */
export function handshakePrologue(cluster: Digest, hello: Uint8Array): Uint8Array {
  return writeTag(new Writer(), "quorate/client-noise/1", cluster).bytes(hello).finish();
}

export function handshakeFrame(number: number, message: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(number), message]);
}

const RANDOM_BYTES = 16;
const TIME_BYTES = 8;
const CHECK_BYTES = 8;
assert(RANDOM_BYTES + TIME_BYTES + CHECK_BYTES === NONCE_BYTES, "a nonce has room for all of it");

/** The flag uses the first byte of the time field, which needs only the other seven. */
const ENCRYPTS_AT = RANDOM_BYTES;
/** The value 1 is an earlier encryption, in which an attacker could reuse a client's AUTH. Clients refuse it. */
const ENCRYPTS = 2;

/** `timeMs` is Unix time in milliseconds. */
export function nonceAt(crypto: Crypto, cluster: Digest, timeMs: number): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  nonce.set(crypto.random(RANDOM_BYTES));
  nonce.set(new Writer(TIME_BYTES).u53(Math.max(0, Math.floor(timeMs))).view(), RANDOM_BYTES);
  nonce[ENCRYPTS_AT] = ENCRYPTS;
  writeLatin1(nonce, NONCE_BYTES - CHECK_BYTES, checkOf(crypto, cluster, nonce));
  return nonce;
}

/** Null if the nonce contains no time. */
export function timeIn(crypto: Crypto, cluster: Digest, nonce: Uint8Array): number | null {
  if (!isChecked(crypto, cluster, nonce)) return null;
  const bytes = copyOf(nonce.subarray(RANDOM_BYTES, RANDOM_BYTES + TIME_BYTES));
  bytes[0] = 0;
  const time = decoded(() => new Reader(bytes).u53());
  return isRejection(time) ? null : time;
}

export function encryptsIn(crypto: Crypto, cluster: Digest, nonce: Uint8Array): boolean {
  return nonce[ENCRYPTS_AT] === ENCRYPTS && isChecked(crypto, cluster, nonce);
}

/** False for the nonces of the first release, which are all random. */
function isChecked(crypto: Crypto, cluster: Digest, nonce: Uint8Array): boolean {
  return latin1(nonce.subarray(NONCE_BYTES - CHECK_BYTES)) === checkOf(crypto, cluster, nonce);
}

function checkOf(crypto: Crypto, cluster: Digest, nonce: Uint8Array): string {
  const writer = new Writer(128).bytes(utf8("quorate/hello-time/1")).rawLatin1(cluster);
  return crypto.sha256(writer.raw(nonce.subarray(0, RANDOM_BYTES + TIME_BYTES)).view()).slice(0, CHECK_BYTES);
}
