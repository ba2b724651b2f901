/** Follows the chain of views up to the current view (protocol section 7). */
import { QuorateError } from "../../protocol/base/errors.ts";
import { encodeResolve } from "../../protocol/ordering/request.ts";
import type { Session } from "./session.ts";

/** A dummy request id. Resolving it is an ordered no-op that never reaches the service. */
export const NEVER_SENT = { session: 1, sequence: Number.MAX_SAFE_INTEGER, index: 0 };

/**
 * Orders a no-op, which only a quorum of the current view can answer. A refusal also counts.
 * @throws QuorateError: the errors of `Session.submit`
 */
export async function followToNewest(session: Pick<Session, "submit">, timeoutMs: number): Promise<void> {
  try {
    await session.submit(encodeResolve(NEVER_SENT), { lane: "resolve", timeoutMs });
  } catch (error) {
    if (!(error instanceof QuorateError && (error.code === "REFUSED" || error.code === "NOT_PERMITTED"))) throw error;
  }
}
