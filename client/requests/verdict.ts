/**
 * Decides a request's outcome from its votes (protocol section 3). That needs a quorum of equal votes, except for local
 * reads and immutable results. Advice (BUSY, MUST_SIGN) needs a weak quorum, which includes a correct replica.
 */

import { textOf } from "../../protocol/base/bytes.ts";
import { assert, assertNever, decoded, isRejection } from "../../protocol/base/errors.ts";
import { readWhole } from "../../protocol/base/layout.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { Reply, ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { credibleMaximum, type Votes } from "./quorum.ts";

export type EndStatus = "SEQUENCE_CONFLICT" | "DEADLINE" | "CANCELLED" | "WINDOW_FULL" | "ACKED";

export type ReplyVerdict =
  | { readonly type: "wait" }
  /** A quorum agrees on a result, but no replica has sent its correct bytes yet. */
  | { readonly type: "bytesMissing" }
  | { readonly type: "result"; readonly result: Uint8Array }
  /** The request was executed, and at least one correct replica no longer has the result. */
  | { readonly type: "gone" }
  | { readonly type: "ended"; readonly status: EndStatus }
  | { readonly type: "expired"; readonly watermark: number }
  | { readonly type: "refused"; readonly reason: string }
  | { readonly type: "busy" }
  | { readonly type: "mustSign" }
  /** An unordered request can no longer get a quorum of matching votes. */
  | { readonly type: "reorder" }
  /** The replica cannot answer a local read now. */
  | { readonly type: "elsewhere" };

const WAIT: ReplyVerdict = { type: "wait" };
const BYTES_MISSING: ReplyVerdict = { type: "bytesMissing" };
const GONE: ReplyVerdict = { type: "gone" };
const BUSY: ReplyVerdict = { type: "busy" };
const MUST_SIGN: ReplyVerdict = { type: "mustSign" };
const REORDER: ReplyVerdict = { type: "reorder" };
const ELSEWHERE: ReplyVerdict = { type: "elsewhere" };

/** Transient statuses, whose votes are discarded on a resend. */
export const ADVICE: ReadonlySet<ReplyStatus> = new Set([
  "BUSY",
  "MUST_SIGN",
  "NEWER_VIEW",
  "REFUSED",
  "NOT_READY",
] as const);

export interface Judge {
  readonly crypto: Pick<Crypto, "sha256">;
  readonly view: View;
  readonly votes: Votes;
}

/** For an ordered request or a RESOLVE. `reply` is already among the votes. */
export function judgeOrdered(judge: Judge, reply: Reply): ReplyVerdict {
  const { view, votes } = judge;
  const { status } = reply;
  const equal = votes.count(status, reply.resultDigest);
  assert(equal > 0, "a reply is counted before it is judged");
  switch (status) {
    case "OK":
      // A weak quorum would prove the result, but the quorum of a later read could then miss the write.
      return equal >= view.quorum ? resultOf(judge, reply) : WAIT;
    case "SEQUENCE_CONFLICT":
    case "DEADLINE":
    case "CANCELLED":
    case "WINDOW_FULL":
    case "ACKED":
      return equal >= view.quorum ? { type: "ended", status } : WAIT;
    case "SESSION_EXPIRED":
      return votes.countStatus(status) >= view.quorum ? { type: "expired", watermark: watermarkOf(judge) } : WAIT;
    case "REFUSED":
      return equal >= view.quorum ? { type: "refused", reason: reasonOf(judge, reply) } : WAIT;
    case "BUSY":
      return votes.countStatus(status) >= view.weakQuorum ? BUSY : WAIT;
    case "MUST_SIGN":
      return votes.countStatus(status) >= view.weakQuorum ? MUST_SIGN : WAIT;
    case "NEWER_VIEW":
    case "NOT_READY":
      return WAIT;
    default:
      return assertNever(status);
  }
}

/** `reply` is already among the votes. `pending` members may still answer; `need` equal results suffice. */
export function judgeUnordered(judge: Judge, reply: Reply, pending: number, need = judge.view.quorum): ReplyVerdict {
  const { view, votes } = judge;
  assert(need >= view.weakQuorum, "a result needs the vote of a correct replica");
  if (reply.status === "OK" && votes.count("OK", reply.resultDigest) >= need) {
    const verdict = resultOf(judge, reply);
    // A quorum agrees on the digest. If all have answered without the full result, waiting cannot bring it.
    return verdict.type === "result" || pending > 0 ? verdict : REORDER;
  }
  if (reply.status === "MUST_SIGN" && votes.countStatus("MUST_SIGN") >= view.weakQuorum) return MUST_SIGN;
  if (reply.status === "BUSY" && votes.countStatus("BUSY") >= view.weakQuorum) return BUSY;
  return votes.okPossible(need, pending) ? WAIT : REORDER;
}

export function judgeLocal({ crypto }: Pick<Judge, "crypto">, reply: Reply): ReplyVerdict {
  switch (reply.status) {
    case "OK":
      if (reply.body !== "full" || crypto.sha256(reply.result) !== reply.resultDigest) return ELSEWHERE;
      return { type: "result", result: reply.result };
    case "REFUSED":
      return { type: "refused", reason: textOf(reply.result.subarray(0, 256)) ?? "unknown" };
    default:
      return ELSEWHERE;
  }
}

function resultOf({ crypto, view, votes }: Judge, reply: Reply): ReplyVerdict {
  const { status, resultDigest } = reply;
  for (;;) {
    const at = votes.fullAt(status, resultDigest);
    if (at < 0) break;
    const result = votes.at(at)?.result;
    if (result !== undefined && crypto.sha256(result) === resultDigest) return { type: "result", result };
    // A faulty replica sent wrong bytes under the right digest. Another replica may have sent the right ones.
    votes.dropBody(at);
  }
  return votes.countGone(status, resultDigest) >= view.weakQuorum ? GONE : BYTES_MISSING;
}

function watermarkOf({ crypto, view, votes }: Judge): number {
  const claims: number[] = [];
  for (const reply of votes.full("SESSION_EXPIRED")) {
    if (crypto.sha256(reply.result) !== reply.resultDigest) continue;
    const claim = decoded(() => readWhole(reply.result, (reader) => reader.u53()));
    if (!isRejection(claim)) claims.push(claim);
  }
  // The W-th highest claim counts, so that faulty replicas cannot push the next session number far ahead.
  return credibleMaximum(view, claims);
}

function reasonOf({ crypto, votes }: Judge, { resultDigest }: Reply): string {
  for (const reply of votes.full("REFUSED")) {
    if (reply.resultDigest !== resultDigest || crypto.sha256(reply.result) !== resultDigest) continue;
    return textOf(reply.result.subarray(0, 256)) ?? "unknown";
  }
  return "unknown";
}
