/** The errors with which calls reject. */

import { QuorateError } from "../../protocol/base/errors.ts";
import { blockedText } from "../base/clock.ts";
import { ASK_OUTCOME, type RequestId, UnknownOutcomeError } from "../base/errors.ts";
import type { Reach } from "../connections/replicas.ts";
import type { Call } from "./call.ts";
import type { EndStatus } from "./verdict.ts";

function requestIdOf(call: Call): RequestId | null {
  const { entry, index } = call;
  return entry === null ? null : { session: entry.session, sequence: entry.sequence, index };
}

/** The request id if the call is a write that was sent; otherwise null. */
function sentWrite(call: Call): RequestId | null {
  return call.lane === "write" ? requestIdOf(call) : null;
}

function isSentChange(call: Call): boolean {
  return call.lane === "administer" && call.entry !== null;
}

const CHECK_CHANGE = "the change may still take effect, so check whether it did before you sign another one";

/** `blockedMs`: how long the event loop was blocked during the call. */
export function timedOut(call: Call, reach: Reach, blockedMs = 0): QuorateError {
  const { have, need, missing } = reach;
  const timedOut = blockedMs > 0 ? `timed out after ${blockedText(blockedMs)}` : "timed out";
  if (call.lane === "local") {
    const message = `${timedOut}: none of the ${have} connected replicas answered a local read${missing}; try again`;
    return new QuorateError("TIMEOUT", message, { have });
  }
  if (isSentChange(call)) {
    const message = `${timedOut}: no quorum answered; ${CHECK_CHANGE}`;
    return new QuorateError("UNKNOWN_OUTCOME", message, { have, need, outcome: "unknown" });
  }
  const short = have < need;
  const why = short ? `${have} of the ${need} required replicas are connected${missing}` : "no quorum answered in time";
  const requestId = sentWrite(call);
  if (requestId !== null) {
    const code = short ? "QUORUM_UNAVAILABLE" : "UNKNOWN_OUTCOME";
    return new UnknownOutcomeError(code, `${timedOut}: ${why}; ${ASK_OUTCOME}`, { requestId, detail: { have, need } });
  }
  const detail = call.lane === "write" ? { have, need, outcome: "not-sent" } : { have, need };
  return new QuorateError(short ? "QUORUM_UNAVAILABLE" : "TIMEOUT", `${timedOut}: ${why}; try again`, detail);
}

export function interrupted(call: Call, code: "ABORTED" | "CLOSED", cause: unknown): QuorateError {
  const what = code === "ABORTED" ? "aborted by the caller's signal" : "the connection was closed";
  const requestId = sentWrite(call);
  if (requestId !== null) return new UnknownOutcomeError(code, `${what}; ${ASK_OUTCOME}`, { requestId, cause });
  return new QuorateError(code, what, call.lane === "write" ? { outcome: "not-sent" } : {}, cause);
}

/** Adapts the error to a write that is known to be executed, although no quorum returned its result. */
export function asExecuted(error: unknown): unknown {
  if (!(error instanceof UnknownOutcomeError)) return error;
  const { code, message, requestId, detail, cause } = error;
  const text = `${message.replace(`; ${ASK_OUTCOME}`, "").replace(`; ${UNKNOWN}`, "")}; the write was executed, but its result is not confirmed`;
  return new UnknownOutcomeError(code, text, { requestId, outcome: "executed", detail, cause });
}

const UNKNOWN = "it is unknown whether the write was executed";

/** `ending` is the error that permanently ended the connection. */
export function cutOff(call: Call, ending: QuorateError): QuorateError {
  if (isSentChange(call)) {
    return new QuorateError(ending.code, `${ending.message}; ${CHECK_CHANGE}`, {
      ...ending.detail,
      outcome: "unknown",
    });
  }
  const requestId = sentWrite(call);
  if (requestId === null) return ending;
  const message = `${ending.message}; ${UNKNOWN}`;
  return new UnknownOutcomeError(ending.code, message, { requestId, detail: ending.detail });
}

export function withOutcome({ code, message, detail }: QuorateError, outcome: "not-sent" | "executed"): QuorateError {
  return new QuorateError(code, message, { ...detail, outcome });
}

export function lostSession(call: Call, status: "SESSION_EXPIRED" | "WINDOW_FULL" | "ACKED"): QuorateError {
  const requestId = requestIdOf(call);
  const message = `the cluster answered ${status}: whether the write was executed is unknown; ${ASK_OUTCOME}`;
  if (requestId === null) return new QuorateError(status, message);
  return new UnknownOutcomeError("UNKNOWN_OUTCOME", message, { requestId, detail: { status } });
}

export function resultGone(call: Call): QuorateError {
  const requestId = requestIdOf(call);
  const message = "the write was executed, but its result is no longer available; read the key to see its revision";
  if (requestId === null) return new QuorateError("UNKNOWN_OUTCOME", message);
  return new UnknownOutcomeError("UNKNOWN_OUTCOME", message, { requestId, outcome: "executed" });
}

const ENDED: Readonly<Record<EndStatus, string>> = {
  SEQUENCE_CONFLICT:
    "another process used the same session and sequence number, so this request was not executed; try again",
  DEADLINE: "its deadline passed (in the cluster's time) before it was ordered, so it was not executed",
  CANCELLED: "outcome() cancelled it before it was executed, so it will never be executed",
  WINDOW_FULL: "too many unresolved requests in this session",
  ACKED: "the client had already abandoned this request",
};

export function endedWith(status: EndStatus): QuorateError {
  return new QuorateError(status, ENDED[status], { outcome: "not-executed" });
}

const ADVICE: Readonly<Record<string, string>> = {
  STORAGE_FULL:
    'the replicas\' disks are nearly full; free disk space or, unless kv status says "disk full", delete keys and then the history (kv compact --all, with --propose among parties)',
  MEMORY_FULL:
    "the replicas' memory is nearly full, so new keys are rejected; delete keys and then the history (kv compact --all, with --propose among parties), or give the replicas more memory",
};

export function refusedBy(call: Call, reason: string): QuorateError {
  const detail = { reason, ...(sentWrite(call) ? { requestId: sentWrite(call), outcome: "unknown" } : {}) };
  if (reason === "NOT_PERMITTED") {
    const message =
      "this client does not have permission for this, or its rights have expired or were revoked; ask an administrator for rights (kv client grant)";
    return new QuorateError("NOT_PERMITTED", message, detail);
  }
  if (reason === "NOT_ADMINISTRATOR") {
    const message = "too few of this cluster's administrators have signed";
    return new QuorateError("NOT_ADMINISTRATOR", `${message}; specify more of their key files`, detail);
  }
  if (reason === "SESSION_AHEAD" && call.lane === "resolve") {
    const message =
      "the write was sent while a clock was more than an hour ahead; it is not executed yet, so ask again once the cluster reaches that time";
    return new QuorateError("REFUSED", message, detail);
  }
  if (reason === "SESSION_AHEAD") {
    const message =
      "this machine's clock is more than an hour ahead of the cluster's time; correct the clock (SESSION_AHEAD)";
    return new QuorateError("REFUSED", message, detail);
  }
  if (call.lane === "local") return new QuorateError("REFUSED", `the replica refused the read: ${reason}`, detail);
  const advice = ADVICE[reason];
  const why = advice === undefined ? reason : `${reason}: ${advice}`;
  return new QuorateError("REFUSED", `a quorum refused the request: ${why}`, detail);
}

export function undecodable(call: Call, what: string): QuorateError {
  const requestId = sentWrite(call);
  const message = `the cluster's answer cannot be read: ${what}; do client and servers have the same version?`;
  return new QuorateError("DECODE_FAILED", message, requestId ? { requestId, outcome: "executed" } : {});
}
