/**
 * Why replicas decline to sign, how many must give each reason, and the resulting errors. No error text comes from a
 * replica.
 */

import { assertNever, QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { TIME_AHEAD_ADVICE, TIME_AHEAD_MS_MAX, timeAheadText } from "../../protocol/base/time-ahead.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { NOTE_BYTES_MAX, NOTE_ENTRIES_MAX } from "../../protocol/proofs/note.ts";
import { type Decline, NOTE_SCANNED_MAX, NOTE_VALUE_BYTES_MAX } from "../../protocol/proofs/sign.ts";
import { levelTooLow } from "../base/results.ts";

/** LEVEL_TOO_LOW means that the replica does not support the `sign` command. */
export type Reason = Decline | "LEVEL_TOO_LOW";

/** Transient reasons: a correct replica may give them while it lags or its clock is wrong, so they need a quorum. */
const PASSING: ReadonlySet<Reason> = new Set(["NOT_PERMITTED", "LEVEL_TOO_LOW", "TIME_AHEAD"]);

/**
 * How many members must give this reason. For a permanent one: enough to rule out a quorum, which includes a correct
 * member.
 */
export function membersToBelieve(reason: Reason, { n, quorum }: View): number {
  return PASSING.has(reason) ? quorum : n - quorum + 1;
}

const SIZES = `${NOTE_ENTRIES_MAX} entries, ${NOTE_BYTES_MAX / 1024} KiB of text and ${NOTE_VALUE_BYTES_MAX / 2 ** 20} MiB of values`;

/** `figure` is that of the replicas' answers (protocol/proofs/sign.ts). */
export function declinedError(reason: Reason, figure = 0): QuorateError {
  const refused = (message: string): QuorateError => new QuorateError("REFUSED", message, { reason });
  switch (reason) {
    case "NOT_PERMITTED":
      return new QuorateError(
        reason,
        "a receipt needs the right to read all keys of its ranges; ask an administrator for it (kv client grant)",
      );
    case "COMPACTED":
      return new QuorateError(
        reason,
        `the history for this receipt has been compacted; the oldest revision that can be signed is ${figure}; the current keys can always be signed`,
        { oldest: BigInt(figure) },
      );
    case "BEFORE_STAMPS":
      return refused(`the revision predates level ${SINCE.stamps} and has no timestamp; ask for a later revision`);
    case "NOTE_TOO_LARGE":
      return new QuorateError(
        reason,
        `a receipt is limited to ${SIZES}, and to scanning ${NOTE_SCANNED_MAX} keys or changes; ask for fewer keys or revisions at a time`,
      );
    case "LEVEL_TOO_LOW":
      return levelTooLow(SINCE.receipts);
    case "WRONG_TIME":
      return refused("the revision was not the latest one at that time; request a matching revision and time");
    case "TIME_AHEAD":
      return refused(
        figure > TIME_AHEAD_MS_MAX
          ? `${timeAheadText(figure, "receipts and updates of mirrors")}; ${TIME_AHEAD_ADVICE}`
          : `the time to be signed is more than ${TIME_AHEAD_MS_MAX / 1_000} s ahead of the replicas' clocks; see kv status`,
      );
    case "OTHER_HISTORY":
      return refused("too many replicas have the alarm OTHER_HISTORY, and sign nothing until it clears; see kv status");
    case "CRASH_MODE":
      return refused("a cluster in crash mode cannot issue receipts, because one lying replica could falsify them");
    case "NOT_MIRRORED":
      return refused(
        "too few replicas maintain a tree for this prefix; a quorum must list it in the mirrored setting of node.yaml",
      );
    case "HEAD_GONE":
      return refused("too few replicas still have the tree head for this timestamp; request a newer one");
    default:
      return assertNever(reason);
  }
}
