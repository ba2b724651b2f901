/**
 * The *vocabulary* of a link: the message types that both ends know (protocol section 2, "Links"). The nonce of each
 * HELLO has 16 random bytes, 64 bits, and 8 bytes of a hash over both. A bit stands for a message number, and the last
 * two for flow control and encryption.
 *
 * Invariants:
 * 1. A link exists only if both ends encrypt and know `REQUIRED_VOCABULARY`. A random nonce, as the first release
 *    sends, has the right hash with a probability of 2^-64.
 * 2. The PROOFs cover both HELLOs, so an attacker cannot change the nonces.
 * 3. No message is sent on a link whose other end does not know its type, because it would close the link.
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
/** The highest message number of the oldest release that may be a peer. */
const REQUIRED_LAST = 34;

/** Feature bits, which every peer must set. No message uses these numbers. */
const PIECES = 62;
const ENCRYPTS = 63;
const FEATURES: readonly number[] = [PIECES, ENCRYPTS];

const TYPES = Object.keys(MESSAGE_NUMBERS) as MessageType[];
assert(RANDOM_BYTES + NUMBERS_BYTES + CHECK_BYTES === NONCE_BYTES, "a nonce has room for all of it");
assert(
  Object.values(MESSAGE_NUMBERS).every((number) => number < PIECES),
  "there is a bit for each message number",
);

export const VOCABULARY: Vocabulary = new Set(TYPES);
export const REQUIRED_VOCABULARY: Vocabulary = new Set(TYPES.filter((type) => MESSAGE_NUMBERS[type] <= REQUIRED_LAST));

/** Only tests pass other `features`. */
export function nonceOf(crypto: Crypto, vocabulary: Vocabulary, features = FEATURES): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  nonce.set(crypto.random(RANDOM_BYTES));
  for (const number of [...numbersOf(vocabulary), ...features]) {
    const at = RANDOM_BYTES + (number >> 3);
    nonce[at] = (nonce[at] as number) | (1 << (number & 7));
  }
  writeLatin1(nonce, NONCE_BYTES - CHECK_BYTES, checkOf(crypto, nonce));
  return nonce;
}

/** Null if one of the ends is too old (invariant 1). */
export function vocabularyIn(crypto: Crypto, one: Uint8Array, other: Uint8Array): Vocabulary | null {
  const isChecked = (nonce: Uint8Array): boolean => latin1(nonce.subarray(-CHECK_BYTES)) === checkOf(crypto, nonce);
  const inBoth = (number: number): boolean => hasBit(one, number) && hasBit(other, number);
  if (![one, other].every(isChecked) || ![...numbersOf(REQUIRED_VOCABULARY), ...FEATURES].every(inBoth)) return null;
  return new Set(TYPES.filter((type) => inBoth(MESSAGE_NUMBERS[type])));
}

function numbersOf(vocabulary: Vocabulary): number[] {
  return [...vocabulary].map((type) => MESSAGE_NUMBERS[type]);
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
