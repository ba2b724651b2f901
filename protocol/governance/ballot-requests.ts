/**
 * The three sealed requests for ballots (protocol section 11). Each body is a plain sequence of items, and the number
 * of items bounds the reader's work.
 *
 * | path | request | answer |
 * |---|---|---|
 * | `HEADS_PATH` | `ALL_KINDS`, or nothing for votes only | the heads of all ballots |
 * | `FETCH_PATH` | slots (`slotOf`) | those of their ballots that the replica still has |
 * | `POST_PATH` | ballots | one byte for each: its position in `POST_OUTCOMES` |
 */
import { concat } from "../base/bytes.ts";
import { decoded, Malformed, type Rejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { ADMINISTRATORS_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";
import {
  BALLOT_BYTES_MAX,
  BALLOT_HEAD_BYTES,
  BALLOTS_MAX,
  type Ballot,
  type BallotHead,
  encodeBallot,
  encodeHead,
  readBallot,
  readHead,
  WITHDRAWALS_MAX,
} from "./ballot.ts";
import { ALL_PROPOSERS_MAX } from "./proposers.ts";

export const HEADS_PATH = "/governance/ballots";
export const FETCH_PATH = "/governance/ballots/fetch";
export const POST_PATH = "/governance/ballots/post";
/** A client of 0.9.0 cannot read submissions and withdrawals, and sends no body. A member of 0.9.0 ignores it. */
export const ALL_KINDS: Uint8Array = Uint8Array.of(1);

const SLOT_BYTES = 64;
/** Each approval can keep a submission and a withdrawal of former proposers. */
const OUTLASTING_MAX = 2 * ADMINISTRATORS_MAX * BALLOTS_MAX;
const HEADS_MAX = (ADMINISTRATORS_MAX + ALL_PROPOSERS_MAX) * (BALLOTS_MAX + WITHDRAWALS_MAX) + OUTLASTING_MAX;
export const HEADS_BYTES_MAX = HEADS_MAX * BALLOT_HEAD_BYTES;
/** Maximum ballots per fetch request. Their total size is at most `BALLOT_BYTES_MAX`. */
export const FETCHED_MAX = 64;
/** Lower than `FETCHED_MAX`, because each posted ballot costs the replica a signature check and a sync. */
export const POSTED_MAX = 16;

/** What a replica did with a posted ballot. Add only at the end. */
export const POST_OUTCOMES = [
  "kept",
  "approved",
  "stranger",
  "forged",
  "expired",
  "ahead",
  "quota",
  "busy",
  "disk",
  "outside",
] as const;
export type PostOutcome = (typeof POST_OUTCOMES)[number];

/** The leading `heads` whose ballots fit into one request. */
export function pageOf<T extends BallotHead>(heads: readonly T[], countMax: number): T[] {
  let bytes = 0;
  return heads.slice(0, countMax).filter(({ sizeBytes }) => {
    bytes += sizeBytes;
    return bytes <= BALLOT_BYTES_MAX;
  });
}

function sequence<T>(bytes: Uint8Array, countMax: number, read: (reader: Reader) => T): T[] | Rejection {
  return decoded(() => {
    const reader = new Reader(bytes);
    const items: T[] = [];
    while (reader.left > 0) {
      if (items.length === countMax) throw new Malformed("BALLOT_COUNT");
      items.push(read(reader));
    }
    return items;
  });
}

export function encodeHeads(heads: readonly BallotHead[]): Uint8Array {
  return concat(heads.map(encodeHead));
}

export function decodeHeads(bytes: Uint8Array): BallotHead[] | Rejection {
  return sequence(bytes, HEADS_MAX, readHead);
}

export function encodeSlots(slots: readonly string[]): Uint8Array {
  return new Writer().rawLatin1(slots.join("")).finish();
}

export function decodeSlots(bytes: Uint8Array): string[] | Rejection {
  return sequence(bytes, FETCHED_MAX, (reader) => reader.rawLatin1(SLOT_BYTES));
}

export function encodeBallots(ballots: readonly Ballot[]): Uint8Array {
  return concat(ballots.map(encodeBallot));
}

/** Checks formats and digests, but no signature. */
export function decodeBallots(
  crypto: Pick<Crypto, "sha256">,
  bytes: Uint8Array,
  countMax: number,
): Ballot[] | Rejection {
  return sequence(bytes, countMax, (reader) => readBallot(crypto, reader));
}

export function encodePostOutcomes(outcomes: readonly PostOutcome[]): Uint8Array {
  return Uint8Array.from(outcomes, (outcome) => POST_OUTCOMES.indexOf(outcome));
}

export function decodePostOutcomes(bytes: Uint8Array): PostOutcome[] | Rejection {
  return sequence(bytes, POSTED_MAX, (reader) => {
    const outcome = POST_OUTCOMES[reader.u8()];
    if (outcome === undefined) throw new Malformed("BALLOT_RECEIPT");
    return outcome;
  });
}
