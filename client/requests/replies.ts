/** Verifies the replies to a session's requests, counts them as votes, and acts on the verdict (protocol section 3). */

import { bytesOf, copyOf, hex } from "../../protocol/base/bytes.ts";
import { assert, assertNever, decoded, isRejection, type QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  type CollectedReply,
  isExpiryReport,
  REPLY_STATUSES,
  type Reply,
} from "../../protocol/gateway/client-frames.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { decodeResults, type Resolution } from "../../protocol/store/commands.ts";
import { type Call, type InFlight, isUnordered, type ReplicaReply } from "./call.ts";
import { endedWith, interrupted, lostSession, refusedBy, resultGone, undecodable } from "./failures.ts";
import type { Requests, RequestsOptions } from "./requests.ts";
import { allowanceMs } from "./router.ts";
import { type EndStatus, judgeLocal, judgeOrdered, judgeUnordered, type ReplyVerdict } from "./verdict.ts";
import { resultsIn, type WrongAnswers } from "./wrong-answers.ts";

export interface RepliesOptions extends RequestsOptions {
  readonly crypto: Crypto;
  readonly requests: Requests;
  readonly wrongAnswers: WrongAnswers;
}

export class Replies {
  readonly #options: RepliesOptions;
  readonly #requests: Requests;

  constructor(options: RepliesOptions) {
    this.#options = options;
    this.#requests = options.requests;
  }

  /** Replies to finished requests are no votes, and need no MAC check unless they contradict the result. */
  receive(position: number, reply: Reply): void {
    const { view, connections } = this.#options.replicas;
    const connection = connections[position];
    if (connection === undefined) return;
    if (isExpiryReport(reply)) {
      const ours = reply.session === this.#options.opening.number && reply.view === view.id;
      if (ours && connection.authenticates(reply)) this.#requests.unexecuted.reported(reply.replica, reply.position);
      return;
    }
    const entry = this.#requests.answeredBy(reply);
    if (entry === undefined) this.#options.wrongAnswers.late(position, reply);
    if (entry === undefined || !connection.authenticates(reply)) return;
    // A replica sends its expiry report before this status. If none has arrived, its release sends none.
    if (reply.status === "SESSION_EXPIRED") this.#requests.unexecuted.giveUp(reply.replica);
    if (reply.view > view.id) connection.onNamedView(reply.view);
    // Quorums intersect only within one view, so a reply from another view is not a vote.
    if (reply.view !== view.id) return;
    this.#tellObservers(entry, reply);
    // The leader refused the request, but the other replicas may accept it.
    if (wasAskedAlone(entry, position) && reply.position === 0) {
      this.#fallBack(entry);
      return;
    }
    entry.votes.add(position, reply);
    const verdict = this.#judge(entry, reply);
    if (verdict.type === "result") this.#answer(entry, reply, verdict.result);
    else if (verdict.type !== "wait") {
      this.#actOn(entry, verdict);
      this.#requests.timer.arm(this.#options.clock.monotonicMs());
    } else if (entry.route.type === "quorum" && entry.votes.count("OK", reply.resultDigest) < entry.votes.voters) {
      // Only as many replicas were asked as the result needs, so one differing answer rules it out.
      this.#fallBack(entry);
    } else if (reply.status === "OK" && this.#options.router.waitsLong(entry)) {
      // Replicas that got the request only from the leader answer when it is sent again.
      const now = this.#options.clock.monotonicMs();
      this.#options.router.hasten(entry, now);
      this.#requests.timer.arm(now);
    }
  }

  /** Each collected reply with a valid MAC counts as its member's vote. */
  receiveCollected(position: number, { own, others }: CollectedReply): void {
    const { view, connections } = this.#options.replicas;
    const entry = this.#requests.answeredBy(own);
    if (entry === undefined) this.#options.wrongAnswers.late(position, own);
    if (entry === undefined || own.view !== view.id || !connections[position]?.authenticates(own)) return;
    entry.votes.add(position, own);
    for (const reply of others) {
      if (entry.votes.count(own.status, own.resultDigest) >= view.quorum) break;
      const at = view.members.findIndex(({ id }) => id === reply.replica);
      if (at !== position && connections[at]?.hasMade(reply)) entry.votes.add(at, reply);
    }
    const verdict = this.#judge(entry, own);
    if (verdict.type === "result") this.#answer(entry, own, verdict.result);
    // The leader sends one collected reply. If that proves no result, only the other replicas can.
    else if (wasAskedAlone(entry, position)) this.#fallBack(entry);
  }

  /** The shortcut cannot produce a result, so send the request to all replicas. */
  #fallBack(entry: InFlight): void {
    const { clock, router, sender } = this.#options;
    const now = clock.monotonicMs();
    router.failed(entry, "bad", now);
    if (entry.route.type === "quorum") sender.askSpared(entry, entry.route.spared, now);
    else sender.resend(entry, now);
  }

  #judge(entry: InFlight, reply: Reply): ReplyVerdict {
    const { crypto, replicas } = this.#options;
    const { votes, lane, route } = entry;
    const { view } = replicas;
    const judge = { crypto, view, votes };
    if (lane === "local") return judgeLocal(judge, reply);
    if (lane !== "query") return judgeOrdered(judge, reply);
    const need = route.type === "quorum" && route.weak ? view.weakQuorum : view.quorum;
    return judgeUnordered(judge, reply, replicas.unanswered(votes), need);
  }

  #answer(entry: InFlight, reply: Reply, result: Uint8Array): void {
    const { clock, calls: promises, sender, replicas, wrongAnswers } = this.#options;
    assert(isConfirmed(entry, reply, replicas.view), "a result has Q votes, unless it is immutable or a local read's");
    const now = clock.monotonicMs();
    this.#requests.timeouts.served(entry, now);
    const { calls, lane, route, votes } = entry;
    if (lane === "resolve" || lane === "administer") {
      this.#requests.conclude(entry, { type: "unknown" });
      for (const call of calls) promises.settle(call, result);
      return;
    }
    // On a shortcut, a bare quorum is unanimous, and nobody else was asked.
    const isShortcut = route.type === "leader" || route.type === "quorum";
    const isUnanimous = isShortcut && votes.voters <= replicas.view.quorum && votes.retracted === null;
    if (!isUnanimous && lane !== "local") wrongAnswers.confirmed(votes, reply, result);
    if (!isUnordered(lane)) sender.keysKnown = true;
    this.#requests.measure(entry, now);
    const results = decoded(() => decodeResults(result));
    // A date has done its work once a quorum agrees on it.
    if (lane === "query" && !isRejection(results) && results.length === calls.length + 1) results.pop();
    if (isRejection(results) || results.length !== calls.length) {
      const what = isRejection(results) ? results.code : "RESULT_COUNT";
      this.#fail(entry, (call) => undecodable(call, what), { type: "executed" });
      return;
    }
    this.#requests.conclude(entry, { type: "replied", status: REPLY_STATUSES.indexOf("OK"), results: result });
    this.#requests.queues[lane].observe(result.length / calls.length);
    for (let index = 0; index < calls.length; index++) {
      const call = calls[index] as Call;
      const answer = results[index] as Uint8Array;
      // Other results in this request left no room for this one. A read can safely be repeated.
      const again = lane !== "write" && calls.length > 1 && !call.done && call.crowdedOut?.(answer);
      // A read that was only ordered as a fallback returns to its lane, where one replica sends the result.
      if (again) this.#requests.queueAgain(call, lane === "read" ? call.asked : undefined);
      else promises.settle(call, answer);
    }
  }

  /** An `onReply` that throws aborts its call. */
  #tellObservers({ calls }: InFlight, reply: Reply): void {
    if (!calls.some(isObserved)) return;
    const said = heardIn(this.#options.crypto, reply);
    for (const call of calls.filter(isObserved)) {
      try {
        call.onReply?.(said(call.index));
      } catch (error) {
        this.#requests.giveUp(call, interrupted(call, "ABORTED", error));
      }
    }
  }

  #actOn(entry: InFlight, verdict: Exclude<ReplyVerdict, { type: "wait" | "result" }>): void {
    const { clock, opening, congestion, sender } = this.#options;
    const requests = this.#requests;
    const now = clock.monotonicMs();
    switch (verdict.type) {
      case "bytesMissing":
        this.#hurry(entry, now);
        return;
      case "reorder":
        if (isDeclined(entry, this.#options.replicas.view)) requests.splitOrOrder(entry, now);
        else requests.issueAgain(entry);
        return;
      case "elsewhere":
        // Wait for the next tick, to avoid spinning if no replica can answer.
        entry.resendAt = now;
        return;
      case "gone":
        // The request was executed, but its result is no longer cached. Repeating a write would apply it twice.
        if (entry.lane === "write") this.#fail(entry, resultGone, { type: "executed" });
        else requests.issueAgain(entry);
        return;
      case "ended":
        this.#end(entry, verdict.status);
        return;
      case "expired":
        requests.expired(verdict.watermark);
        return;
      case "refused": {
        const errorOf = (call: Call) => refusedBy(call, verdict.reason);
        if (verdict.reason === "SESSION_AHEAD") opening.refusedAsAhead();
        requests.queues[entry.lane].refused();
        // A replica that did not refuse may have executed the write, so its outcome is unknown.
        if (entry.lane === "write") this.#giveUpAll(entry, errorOf);
        else this.#fail(entry, errorOf, { type: "unknown" });
        return;
      }
      case "busy":
        entry.resendAt = congestion.busy(now);
        entry.heldSince = Number.POSITIVE_INFINITY;
        // These reads need no ordering, which would only add to the replicas' load.
        if (entry.calls.every(({ asked }) => asked === "query")) requests.postpone(entry);
        return;
      case "mustSign":
        sender.signed = true;
        if (isUnordered(entry.lane)) requests.issueAgain(entry);
        else if (entry.proof.signature === null) sender.resend(entry, now);
        return;
      default:
        assertNever(verdict);
    }
  }

  #end(entry: InFlight, status: EndStatus): void {
    const { clock, opening } = this.#options;
    // After ACKED, another process may have raised the session's base above all sequence numbers of this one.
    if (status === "WINDOW_FULL" || status === "SEQUENCE_CONFLICT" || status === "ACKED") opening.mustEnd = true;
    // The deadline has not passed locally, so the clock correction is wrong. A new session measures it again.
    if (status === "DEADLINE" && (entry.calls[0]?.deadlineMs ?? 0) > clock.wallMs()) opening.mustEnd = true;
    // A write is never reissued: after ACKED it may have been executed, and after WINDOW_FULL it still can be.
    const again = entry.lane !== "write" && status !== "DEADLINE" && status !== "CANCELLED";
    if (again) this.#requests.issueAgain(entry);
    else if (status === "ACKED") this.#fail(entry, (call) => lostSession(call, status), { type: "unknown" });
    else if (status === "WINDOW_FULL") this.#giveUpAll(entry, (call) => lostSession(call, status));
    else this.#fail(entry, () => endedWith(status), { type: "cancelled" });
  }

  #fail(entry: InFlight, errorOf: (call: Call) => QuorateError, resolution: Resolution): void {
    this.#requests.conclude(entry, resolution);
    for (const call of entry.calls) if (!call.done) this.#options.calls.reject(call, errorOf(call));
  }

  /** Rejects the callers, but keeps the request, so that its outcome can still be resolved. */
  #giveUpAll(entry: InFlight, errorOf: (call: Call) => QuorateError): void {
    for (const call of entry.calls) if (!call.done) this.#requests.giveUp(call, errorOf(call));
  }

  /**
   * A quorum agrees on a digest, but the full result is missing. Waits briefly for the replier, then asks all replicas.
   */
  #hurry(entry: InFlight, now: number): void {
    const { replicas, router, sender } = this.#options;
    // Every replica has already been asked for the full result.
    if (entry.attempts > 1 || entry.everybody) return;
    const { replier, votes } = entry;
    const hopeless = votes.has(replier) || !replicas.connections[replier]?.ready;
    if (hopeless) {
      replicas.suspect(replier);
      if (isUnordered(entry.lane)) this.#requests.issueAgain(entry);
      else sender.resend(entry, now);
      return;
    }
    const largeMs = allowanceMs(this.#requests.queues[entry.lane].largeResultBytes(entry.calls.length));
    entry.resendAt = Math.min(entry.resendAt, now + router.bytesMissingMs + largeMs);
  }
}

function isConfirmed({ lane, calls, votes }: InFlight, { resultDigest }: Reply, view: View): boolean {
  const equal = votes.count("OK", resultDigest);
  if (equal >= view.quorum || lane === "local") return true;
  return lane === "query" && equal >= view.weakQuorum && calls.every(({ immutable }) => immutable);
}

/** While replicas are unreachable, fewer than W answers can rule out a quorum. */
function isDeclined({ votes }: InFlight, view: View): boolean {
  return votes.countStatus("NOT_READY") >= Math.min(view.weakQuorum, votes.voters);
}

function wasAskedAlone({ route }: InFlight, position: number): boolean {
  return route.type === "leader" && route.position === position;
}

function isObserved(call: Call): boolean {
  return call.onReply !== null && !call.done;
}

function heardIn(crypto: Crypto, reply: Reply): (index: number) => ReplicaReply {
  const { replica, status, resultDigest } = reply;
  const digest = hex(bytesOf(resultDigest));
  const full = status === "OK" && reply.body === "full" && crypto.sha256(reply.result) === resultDigest;
  // A copy, because the listener may change its bytes before the vote is judged.
  const results = full ? resultsIn(copyOf(reply.result)) : [];
  return (index) => ({ replica, status, digest, result: results[index] ?? null });
}
