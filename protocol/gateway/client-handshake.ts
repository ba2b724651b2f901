/**
 * What the handshake between a client and a gateway has beyond HELLO, AUTH and WELCOME of the first release:
 * - The nonce of HELLO has 16 random bytes, the cluster's time (protocol section 3, "Clocks of clients"), whether the gateway can encrypt,
 *   and 8 bytes of a hash over these. The MAC of AUTH covers the nonce, so the gateway refuses a client whose HELLO was changed.
 * - Two frames begin the encryption (section 2, "Encryption"). The first one contains the AUTH, and the second one the WELCOME.
 */
import { concat, copyOf, type Digest, latin1, utf8, writeLatin1 } from "../base/bytes.ts";
import { assert, decoded, isRejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import type { Crypto } from "../crypto/contract.ts";
import { writeTag } from "../ordering/view.ts";
import { NONCE_BYTES } from "./client-frames.ts";

/** The frame numbers of the two messages of the handshake. `client-frames.ts` has the numbers of all other frames. */
export const CLIENT_HANDSHAKE = 20;
export const GATEWAY_HANDSHAKE = 6;

/**
 * Returns the bytes that must be the same at both ends, because otherwise the handshake fails (`NoiseOptions.prologue`). They contain the
 * gateway's HELLO.
 */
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
