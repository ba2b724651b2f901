/**
 * The `sign` request and its answer (protocol section 12, "Signing notes"). Its tag is not that of any store command,
 * so no level depends on it: if it is ordered, or sent to a replica that does not sign, it is answered like an unknown
 * command.
 */
import { bytesOf, latin1 } from "../base/bytes.ts";
import { bytes, decode, encode, type Infer, list, nullable, record, u32, u53, union } from "../base/codec.ts";
import { Malformed } from "../base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../base/limits.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import type { KeyRange } from "../store/key-ranges.ts";
import { NOTE_BYTES_MAX, NOTE_ENTRIES_MAX, NOTE_RANGES_MAX, rangesFault } from "./note.ts";

/** For one note, a replica hashes at most this many bytes of values, and examines at most this many keys or changes. */
export const NOTE_VALUE_BYTES_MAX = 4 * 1024 * 1024;
export const NOTE_SCANNED_MAX = 100_000;
/** Up to this size, every replica sends the values with its note. Above it, only `Envelope.replier` does. */
export const SMALL_VALUES_BYTES = 16 * 1024;

/**
 * What a client wants signed. The ranges are non-empty, ascending and disjoint. A null `timeMs` means the revision's
 * time.
 */
export type Question = { readonly ranges: readonly KeyRange[] } & (
  | { readonly kind: "keys"; readonly revision: number; readonly timeMs: number | null }
  | { readonly kind: "changes"; readonly after: number; readonly revision: number; readonly timeMs: number | null }
  | { readonly kind: "tree"; readonly timeMs: number }
);

/** Encoded by index. */
const KINDS = ["keys", "changes", "tree"] as const;

/** The longest range bound is the longest key plus a zero byte. */
const bound = bytes({ max: KEY_BYTES_MAX + 1 });

const SIGN_TAG = 64;
const signSchema = union({
  sign: [
    SIGN_TAG,
    {
      kind: u32,
      ranges: list(record({ from: bound, to: nullable(bound) }), { max: NOTE_RANGES_MAX }),
      after: u53,
      revision: u53,
      timeMs: nullable(u53),
    },
  ],
});

/** Looks only at the tag, which CBOR writes in two bytes after the length of the list. */
export function hasSignTag(command: Uint8Array): boolean {
  return command[1] === 0x18 && command[2] === SIGN_TAG;
}

export function encodeSign(question: Question): Uint8Array {
  return encode(signSchema, {
    type: "sign",
    kind: KINDS.indexOf(question.kind),
    ranges: question.ranges.map(({ from, to }) => ({ from: bytesOf(from), to: to === null ? null : bytesOf(to) })),
    after: question.kind === "changes" ? question.after : 0,
    revision: question.kind === "tree" ? 0 : question.revision,
    timeMs: question.timeMs,
  });
}

/** @throws Malformed, also for a question that no note can answer */
export function decodeSign(command: Uint8Array): Question {
  const sign = decode(signSchema, command);
  const { after, revision, timeMs } = sign;
  const kind = KINDS[sign.kind];
  const ranges = sign.ranges.map(({ from, to }) => ({ from: latin1(from), to: to && latin1(to) }));
  if (rangesFault(ranges) !== null) throw new Malformed("SIGN_RANGES");
  if (kind === "keys" && after === 0) return { kind, ranges, revision, timeMs };
  if (kind === "changes" && after <= revision) return { kind, ranges, after, revision, timeMs };
  const isHead = kind === "tree" && ranges.length === 1 && after === 0 && revision === 0;
  if (isHead && timeMs !== null) return { kind, ranges, timeMs };
  throw new Malformed("SIGN_KIND");
}

/** Why a replica refuses to sign. Encoded by index, so only append. */
export const DECLINES = [
  "NOT_PERMITTED",
  "COMPACTED",
  /** The next change predates level 6 and has no timestamp, so it is unknown how long the revision was current. */
  "BEFORE_STAMPS",
  "NOTE_TOO_LARGE",
  /** The revision was not the newest one at this time. */
  "WRONG_TIME",
  /** The time is ahead of the replica's clock, so the note would still look fresh when it is stale. */
  "TIME_AHEAD",
  "OTHER_HISTORY",
  "CRASH_MODE",
  "NOT_MIRRORED",
  /** The replica no longer has the root for this second, or never had it. */
  "HEAD_GONE",
] as const;
export type Decline = (typeof DECLINES)[number];

const answerSchema = union({
  /**
   * `values` has the value of each `put` line of the note, or is null if they are large and another replica was asked
   * for them.
   */
  note: [
    64,
    {
      text: bytes({ max: NOTE_BYTES_MAX }),
      signature: bytes({ min: SIGNATURE_BYTES, max: SIGNATURE_BYTES }),
      values: nullable(list(bytes({ max: VALUE_BYTES_MAX }), { max: NOTE_ENTRIES_MAX })),
    },
  ],
  /**
   * With COMPACTED, `figure` is the oldest revision that the replica can sign. With TIME_AHEAD, it is how many
   * milliseconds agreed time is ahead of its clock, or 0 if it does not say. Otherwise it is 0.
   */
  declined: [65, { reason: u32, figure: u53 }],
});

export type SignAnswer =
  | Extract<Infer<typeof answerSchema>, { type: "note" }>
  | { readonly type: "declined"; readonly reason: Decline; readonly figure: number };

export function encodeSignAnswer(answer: SignAnswer): Uint8Array {
  return encode(answerSchema, answer.type === "note" ? answer : { ...answer, reason: DECLINES.indexOf(answer.reason) });
}

/** @throws Malformed */
export function decodeSignAnswer(result: Uint8Array): SignAnswer {
  const answer = decode(answerSchema, result);
  if (answer.type === "note") return answer;
  const reason = DECLINES[answer.reason];
  if (reason === undefined) throw new Malformed("SIGN_DECLINE");
  return { ...answer, reason };
}
