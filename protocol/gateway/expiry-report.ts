/**
 * The report that a replica sends before each SESSION_EXPIRED (protocol section 3, "Expired sessions"). It says: "this session has
 * expired, and since this connection was opened, I have executed none of its requests with a sequence above `position`".
 *
 * A report is a reply that belongs to no request, so released clients drop it. The SDK of level 5 takes silence for the proof that nothing
 * was executed, unless a reply with another status than SESSION_EXPIRED came. So a report of an execution has the status ACKED.
 */
import type { Digest } from "../base/bytes.ts";
import type { ReplyFields } from "./client-frames.ts";

const NO_REQUEST = "\0".repeat(32) as Digest;

type Report = Pick<ReplyFields, "requestDigest" | "status" | "position">;

/** `executedUpTo` is 0 if the replica has executed nothing. */
export function expiryReport(executedUpTo: number): Report {
  return { requestDigest: NO_REQUEST, status: executedUpTo > 0 ? "ACKED" : "SESSION_EXPIRED", position: executedUpTo };
}

export function isExpiryReport({ requestDigest }: Report): boolean {
  return requestDigest === NO_REQUEST;
}
