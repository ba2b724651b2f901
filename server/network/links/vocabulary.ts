/**
 * The *vocabulary* of a link: the message types that both ends know (protocol section 2, "Links"). The nonce of each
 * HELLO has 16 random bytes, 64 bits, and 8 bytes of a hash over both. A bit stands for a message number, and the last
 * two for flow control and encryption.
 *
 * Invariants:
 * 1. The first release ignores the content of nonces, and sends random ones. These have the right hash with a
 *    probability of 2^-64.
 * 2. The PROOFs cover both HELLOs, so an attacker cannot change the nonces.
 * 3. No message is sent on a link whose other end does not know its type, because it would close the link.
 */
import { latin1, utf8, writeLatin1 } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { MESSAGE_NUMBERS } from "../../../protocol/ordering/messages.ts";
import type { LinkFeature } from "../base/contract.ts";

export type Vocabulary = ReadonlySet<LinkFeature>;

export const NONCE_BYTES = 32;
const RANDOM_BYTES = 16;
const NUMBERS_BYTES = 8;
const CHECK_BYTES = 8;
/** The highest message number of the first release, which advertises no message types. */
const FIRST_RELEASE_LAST = 22;

/** Feature bits. No message uses these numbers. */
const PIECES = 62;
const ENCRYPTS = 63;

const BITS: Readonly<Record<LinkFeature, number>> = { ...MESSAGE_NUMBERS, PIECES };
const TYPES = Object.keys(BITS) as LinkFeature[];
assert(RANDOM_BYTES + NUMBERS_BYTES + CHECK_BYTES === NONCE_BYTES, "a nonce has room for all of it");
assert(
  Object.values(MESSAGE_NUMBERS).every((number) => number < PIECES),
  "there is a bit for each message number",
);

export const VOCABULARY: Vocabulary = new Set(TYPES);
/** The vocabulary that every release supports. */
export const FIRST_VOCABULARY: Vocabulary = new Set(TYPES.filter((type) => BITS[type] <= FIRST_RELEASE_LAST));

/** `encrypts` is false only in tests that imitate an earlier release. */
export function nonceOf(crypto: Crypto, vocabulary: Vocabulary, { encrypts } = { encrypts: true }): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  nonce.set(crypto.random(RANDOM_BYTES));
  const numbers = [...vocabulary].map((type) => BITS[type]);
  for (const number of encrypts ? [...numbers, ENCRYPTS] : numbers) {
    const at = RANDOM_BYTES + (number >> 3);
    nonce[at] = (nonce[at] as number) | (1 << (number & 7));
  }
  writeLatin1(nonce, NONCE_BYTES - CHECK_BYTES, checkOf(crypto, nonce));
  return nonce;
}

export function vocabularyIn(crypto: Crypto, one: Uint8Array, other: Uint8Array): Vocabulary {
  const [ours, theirs] = [named(crypto, one), named(crypto, other)];
  return new Set(TYPES.filter((type) => ours.has(type) && theirs.has(type)));
}

export function bothEncrypt(crypto: Crypto, one: Uint8Array, other: Uint8Array): boolean {
  return [one, other].every((nonce) => isChecked(crypto, nonce) && hasBit(nonce, ENCRYPTS));
}

/** False for the random nonces of the first release. */
function isChecked(crypto: Crypto, nonce: Uint8Array): boolean {
  return latin1(nonce.subarray(NONCE_BYTES - CHECK_BYTES)) === checkOf(crypto, nonce);
}

function named(crypto: Crypto, nonce: Uint8Array): Vocabulary {
  if (!isChecked(crypto, nonce)) return FIRST_VOCABULARY;
  return new Set(TYPES.filter((type) => hasBit(nonce, BITS[type])));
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
