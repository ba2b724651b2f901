/**
 * Writes and reads the time in the HELLO of a gateway (protocol section 3, "Clocks of clients"). A client whose clock is wrong gets
 * the cluster's time from the HELLO. The time is part of the nonce, which has 16 random bytes, the time, and 8 bytes of a hash over both.
 *
 * Clients and gateways of the first release still work, because for them a nonce is 32 bytes with any content. The client computes the MAC
 * of its AUTH over the nonce. So if an attacker changes the time in a HELLO, the gateway does not accept the client.
 */
import { copyOf, type Digest, latin1, utf8, writeLatin1 } from "../base/bytes.ts";
import { assert, decoded, isRejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import type { Crypto } from "../crypto/contract.ts";
import { NONCE_BYTES } from "./client-frames.ts";

const RANDOM_BYTES = 16;
const TIME_BYTES = 8;
const CHECK_BYTES = 8;
assert(RANDOM_BYTES + TIME_BYTES + CHECK_BYTES === NONCE_BYTES, "a nonce has room for all of it");

/**
 * This byte of the nonce says whether the gateway can encrypt (section 2, "Encryption"). It is the first byte of the time, which needs only
 * the other seven.
 */
const ENCRYPTS_AT = RANDOM_BYTES;
/**
 * The value 1 stands for an earlier version of the encryption. In that version, an attacker on the network could use a client's AUTH in an
 * encrypted connection of their own (see `authStatement`). So clients do not encrypt if they get the value 1.
 */
const ENCRYPTS = 2;

/** Returns a new nonce that contains this time (milliseconds since 1970), and says whether its sender can encrypt. */
export function nonceAt(
  crypto: Crypto,
  cluster: Digest,
  { timeMs, encrypts }: { readonly timeMs: number; readonly encrypts: boolean },
): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  nonce.set(crypto.random(RANDOM_BYTES));
  nonce.set(new Writer(TIME_BYTES).u53(Math.max(0, Math.floor(timeMs))).view(), RANDOM_BYTES);
  nonce[ENCRYPTS_AT] = encrypts ? ENCRYPTS : 0;
  writeLatin1(nonce, NONCE_BYTES - CHECK_BYTES, checkOf(crypto, cluster, nonce));
  return nonce;
}

/** Returns the time that a gateway has written into the nonce of its HELLO. Returns null if the nonce contains no time. */
export function timeIn(crypto: Crypto, cluster: Digest, nonce: Uint8Array): number | null {
  if (!isChecked(crypto, cluster, nonce)) return null;
  const bytes = copyOf(nonce.subarray(RANDOM_BYTES, RANDOM_BYTES + TIME_BYTES));
  bytes[0] = 0;
  const time = decoded(() => new Reader(bytes).u53());
  return isRejection(time) ? null : time;
}

/** Returns true if the sender of the nonce can encrypt. */
export function encryptsIn(crypto: Crypto, cluster: Digest, nonce: Uint8Array): boolean {
  return nonce[ENCRYPTS_AT] === ENCRYPTS && isChecked(crypto, cluster, nonce);
}

/**
 * Returns true if the nonce ends with the hash of its other bytes. If it does not, it is a random nonce of the first release and contains
 * no time.
 */
function isChecked(crypto: Crypto, cluster: Digest, nonce: Uint8Array): boolean {
  return latin1(nonce.subarray(NONCE_BYTES - CHECK_BYTES)) === checkOf(crypto, cluster, nonce);
}

function checkOf(crypto: Crypto, cluster: Digest, nonce: Uint8Array): string {
  const writer = new Writer(128).bytes(utf8("quorate/hello-time/1")).rawLatin1(cluster);
  return crypto.sha256(writer.raw(nonce.subarray(0, RANDOM_BYTES + TIME_BYTES)).view()).slice(0, CHECK_BYTES);
}
