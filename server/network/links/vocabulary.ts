/**
 * The message types that both ends of a link know (protocol section 2, "Links"), and whether both can encrypt. Each end says this
 * in the 32-byte nonce of its HELLO: 16 random bytes, 64 bits, and 8 bytes of a hash over both. Each bit stands for one message number, but
 * the last of the 64 bits says that the sender can encrypt.
 *
 * Invariants:
 * 1. The first release ignores the content of the nonces that it receives. The nonces that it sends are random. The probability that such a
 *    nonce has the right hash by chance is 2^-64.
 * 2. The MACs in the PROOF messages of the handshake cover both HELLOs, so an attacker between the two replicas cannot change the nonces.
 * 3. No message is sent on a link whose other end does not know its type, because a replica closes a link when it cannot decode a message.
 */
import { latin1, utf8, writeLatin1 } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { MESSAGE_NUMBERS, type MessageType } from "../../../protocol/ordering/messages.ts";

export type Vocabulary = ReadonlySet<MessageType>;

export const NONCE_BYTES = 32;
const RANDOM_BYTES = 16;
const NUMBERS_BYTES = 8;
const CHECK_BYTES = 8;
/** The highest message number that the first release knows. The nonces of this release do not contain a list of its messages. */
const FIRST_RELEASE_LAST = 22;

/** The bit that says that the sender can encrypt the link. No message has this number. */
const ENCRYPTS = 63;

const TYPES = Object.keys(MESSAGE_NUMBERS) as MessageType[];
assert(RANDOM_BYTES + NUMBERS_BYTES + CHECK_BYTES === NONCE_BYTES, "a nonce has room for all of it");
assert(
  TYPES.every((type) => MESSAGE_NUMBERS[type] < ENCRYPTS),
  "there is a bit for each message number",
);

/** The messages that this release knows. */
export const VOCABULARY: Vocabulary = new Set(TYPES);
/** The messages that every release knows. */
export const FIRST_VOCABULARY: Vocabulary = new Set(
  TYPES.filter((type) => MESSAGE_NUMBERS[type] <= FIRST_RELEASE_LAST),
);

/** Creates a new nonce that names these messages. `encrypts` is false only in tests that imitate an earlier release. */
export function nonceOf(crypto: Crypto, vocabulary: Vocabulary, { encrypts } = { encrypts: true }): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  nonce.set(crypto.random(RANDOM_BYTES));
  const numbers = [...vocabulary].map((type) => MESSAGE_NUMBERS[type]);
  for (const number of encrypts ? [...numbers, ENCRYPTS] : numbers) {
    const at = RANDOM_BYTES + (number >> 3);
    nonce[at] = (nonce[at] as number) | (1 << (number & 7));
  }
  writeLatin1(nonce, NONCE_BYTES - CHECK_BYTES, checkOf(crypto, nonce));
  return nonce;
}

/** Returns the message types that the senders of both nonces know. */
export function vocabularyIn(crypto: Crypto, one: Uint8Array, other: Uint8Array): Vocabulary {
  const [ours, theirs] = [named(crypto, one), named(crypto, other)];
  return new Set(TYPES.filter((type) => ours.has(type) && theirs.has(type)));
}

/** Returns true if the senders of both nonces can encrypt. */
export function bothEncrypt(crypto: Crypto, one: Uint8Array, other: Uint8Array): boolean {
  return [one, other].every((nonce) => isChecked(crypto, nonce) && hasBit(nonce, ENCRYPTS));
}

/** Returns false for the random nonces of the first release. */
function isChecked(crypto: Crypto, nonce: Uint8Array): boolean {
  return latin1(nonce.subarray(NONCE_BYTES - CHECK_BYTES)) === checkOf(crypto, nonce);
}

function named(crypto: Crypto, nonce: Uint8Array): Vocabulary {
  if (!isChecked(crypto, nonce)) return FIRST_VOCABULARY;
  return new Set(TYPES.filter((type) => hasBit(nonce, MESSAGE_NUMBERS[type])));
}

function hasBit(nonce: Uint8Array, number: number): boolean {
  return (((nonce[RANDOM_BYTES + (number >> 3)] as number) >> (number & 7)) & 1) === 1;
}

function checkOf(crypto: Crypto, nonce: Uint8Array): string {
  const covered = nonce.subarray(0, RANDOM_BYTES + NUMBERS_BYTES);
  return crypto
    .sha256(new Writer().bytes(utf8("quorate/link-vocabulary/1")).bytes(covered).view())
    .slice(0, CHECK_BYTES);
}
