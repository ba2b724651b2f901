/**
 * Recognizes a split (protocol section 6, "Splits") in what the members report. f liars cannot make it appear, and it
 * does not tell which members are right.
 */

import { type View, weakQuorumOf } from "../../protocol/ordering/view.ts";
import { type ReportedStatus, SPLIT_ADVICE, SPLIT_ALARM } from "../../protocol/status.ts";
import type { StatusAnswer } from "./replica-status.ts";

type Sizes = Pick<View, "f" | "mode" | "quorum">;

export const SPLIT_TEXT = `the replicas have different states, and no quorum is known to agree. ${SPLIT_ADVICE}`;

export function largestGroup(values: readonly string[]): number {
  return Math.max(0, ...values.map((value) => values.filter((each) => each === value).length));
}

/** `values` has at most one statement of each member, all about the same instance. */
export function isSplit(values: readonly string[], sizes: Sizes): boolean {
  const largest = largestGroup(values);
  // Whichever value is true, W members have another one.
  return largest < sizes.quorum && values.length - largest >= weakQuorumOf(sizes);
}

/** Compares the reports themselves too, which is faster than the alarm, and includes releases that lack it. */
export function showsSplit(answers: readonly StatusAnswer[], sizes: Sizes): boolean {
  const reports = answers.flatMap(({ status }) => status ?? []);
  const alarmed = reports.filter(({ alarms }) => alarms?.some(({ code }) => code === SPLIT_ALARM));
  if (alarmed.length >= weakQuorumOf(sizes)) return true;
  // A fetched state may be false until it is confirmed, and no checkpoint is taken of it before that.
  const settled = reports.filter(({ checkpoints }) => checkpoints?.newest || checkpoints?.computing);
  const revisionsWith = ({ executed, historyDigest }: ReportedStatus): string[] =>
    settled
      .filter((each) => each.executed === executed && each.historyDigest === historyDigest)
      .map(({ revision }) => revision);
  return settled.some((report) => isSplit(revisionsWith(report), sizes));
}
